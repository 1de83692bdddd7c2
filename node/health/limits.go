package health

import (
	"time"

	"osteon/node/member"
)

// Limits of the doctor. What is beyond the first is worth a look, beyond the second something fails or soon will.
const (
	clockWarn, clockBad = time.Second, 30 * time.Second
	syncWarn, syncBad   = 30 * time.Millisecond, 300 * time.Millisecond
	rttWarn             = 100 * time.Millisecond
	// mtuWarn is what a path of the usual 1500 bytes carries, less what a tunnel or a VPN takes: smaller packets cost processor time.
	mtuWarn = 1350
	// bufferWarn holds some 50 ms of a gigabit: below it packets are lost while the process waits for a core.
	bufferWarn          = 2 << 20
	descriptorsWarn     = 4096
	freeWarn, freeBad   = 20, 6 // percent; stores are refused below 5
	certificateWarn     = member.CertificateValidity / 4
	shownWarn           = 30 * 24 * time.Hour // for a certificate that people have to renew
	syncTries           = 16
	doctorFile          = "doctor.tmp"
	nfsMagic, smbMagic  = 0x6969, 0xfe534d42
	tmpfsMagic, fuseFor = 0x01021994, 0x65735546
)
