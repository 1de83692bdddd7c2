package everyday

import (
	"bufio"
	"bytes"
	"context"
	"crypto/ed25519"
	"crypto/sha256"
	"encoding/hex"
	"fmt"
	"slices"
	"strings"

	"osteon/bench/internal/group"
	"osteon/dicomsvc/dicom"
	"osteon/dicomsvc/dimse"
	"osteon/dicomsvc/hl7"
	"osteon/dicomsvc/hl7/inbox"
	"osteon/node/admin"
	"osteon/raft/catalog"
)

const (
	reason           = "benchmark"
	secondaryCapture = "1.2.840.10008.5.1.4.1.1.7"
)

var approvers = []string{"first", "second"}

func keyOf(approver string) ed25519.PrivateKey {
	seed := sha256.Sum256([]byte(approver))
	return ed25519.NewKeyFromSeed(seed[:])
}

func (c *Client) next() int {
	c.serial++
	return c.serial
}

// Prepare registers the HL7 sender, Peer and two approvers, ends the delay of erasures, and queues
// one study of each round for Peer. It also corrects a study, because reads take a shortcut until then.
func (c *Client) Prepare(ctx context.Context) error {
	// The nodes were off while the archive was generated, and would delete nothing for as long again.
	if err := c.Call(ctx, "/v1/clock/confirm", admin.ConfirmedTime{Time: c.cfg.Now()}, nil); err != nil {
		return err
	}
	sender := inbox.Sender{
		Name: group.Sender, Application: group.Sender, Issuer: group.Issuers[0], Issuers: group.Issuers[1:],
	}
	if err := c.Call(ctx, "/v1/hl7/senders", sender, nil); err != nil {
		return err
	}
	if err := c.Call(ctx, "/v1/ae", fields{"title": Peer, "address": c.cfg.Peer}, nil); err != nil {
		return err
	}
	for _, name := range approvers {
		key := hex.EncodeToString(keyOf(name).Public().(ed25519.PublicKey))
		if err := c.decide(ctx, admin.Request{Kind: "add approver", Approver: name, Key: key}); err != nil {
			return err
		}
	}
	if err := c.decide(ctx, admin.Request{Kind: "set limits", PerDay: 1000}, approvers...); err != nil {
		return err
	}
	if err := c.Call(ctx, "/v1/compression/dense/stop", struct{}{}, nil); err != nil { // the packs have no shards
		return err
	}
	correction := admin.CorrectionRequest{
		Kind: "study correct", Study: c.cfg.Archive.Study(0).UID, Values: map[string]string{"StudyID": "1"}, Why: reason,
	}
	if err := c.Call(ctx, "/v1/corrections", correction, nil); err != nil {
		return err
	}
	send := admin.SendRequest{To: Peer}
	for round := range Rounds {
		send.Studies = append(send.Studies, newSubject(c.cfg.Archive, "", round).study.UID)
	}
	return c.Call(ctx, "/v1/sends", send, nil)
}

// decide makes a request, has it signed, and waits until it is done.
func (c *Client) decide(ctx context.Context, r admin.Request, signers ...string) error {
	r.ID, r.Why = fmt.Sprintf("%032x", c.next()), reason
	var state admin.Safeguards
	if err := c.Call(ctx, "/v1/requests", r, &state); err != nil || len(signers) == 0 {
		return err
	}
	text, err := r.Text(state.Ring)
	if err != nil {
		return err
	}
	for _, name := range signers {
		signature := ed25519.Sign(keyOf(name), catalog.SignedBytes(text))
		approval := admin.RequestAnswer{Approver: name, Signature: signature}
		if err := c.Call(ctx, "/v1/requests/"+r.ID, approval, nil); err != nil {
			return err
		}
	}
	return poll(ctx, func() (bool, error) {
		err := c.Call(ctx, "/v1/requests", nil, &state)
		return slices.ContainsFunc(state.Requests, func(got admin.RequestRecord) bool {
			return got.ID == r.ID && got.State == "done"
		}), err
	})
}

// awaitStudy waits until QIDO-RS shows a text for a study.
func (c *Client) awaitStudy(ctx context.Context, uid, text string) error {
	return poll(ctx, func() (bool, error) {
		page, _, err := c.read(ctx, "/dicom-web/studies?StudyInstanceUID="+uid, nil)
		return bytes.Contains(page, []byte(text)), err
	})
}

// Store sends a study of a new patient by C-STORE, and waits until a search finds it.
func (c *Client) Store(ctx context.Context) (uid string, err error) {
	n := c.next()
	uid = fmt.Sprint("2.25.", n)
	data, err := dicom.ItemWith(
		dicom.SOPClassUID, secondaryCapture, dicom.Modality, "OT",
		dicom.StudyInstanceUID, uid, dicom.SeriesInstanceUID, uid+".1", dicom.SOPInstanceUID, uid+".1.1",
		dicom.PatientID, fmt.Sprint("NEW", n), dicom.IssuerOfPatientID, group.Issuers[0],
		dicom.PatientName, "Smith^Anna", dicom.PatientBirthDate, fmt.Sprint(1930+n%60, "0101"),
		dicom.AccessionNumber, fmt.Sprint("N", n), dicom.StudyDate, c.cfg.Archive.Now.Format("20060102"),
	).Encode(nil, dicom.ExplicitVRLittleEndian)
	if err != nil {
		return "", err
	}
	return uid, c.associate(ctx, secondaryCapture, func(client *dimse.Client) error {
		response, err := client.Store(ctx, dimse.StoreArgs{
			SOPClass: secondaryCapture, SOPInstance: uid + ".1.1",
			Syntax: dicom.ExplicitVRLittleEndian, Data: bytes.NewReader(data),
		})
		if err != nil {
			return err
		}
		if response.Status != dimse.StatusSuccess {
			return fmt.Errorf("C-STORE answered %04X: %s", response.Status, response.ErrorComment)
		}
		return c.awaitStudy(ctx, uid, uid)
	})
}

// sendHL7 sends a message about a patient, and waits until the log shows it as applied.
func (c *Client) sendHL7(ctx context.Context, kind string, p group.Patient, segments ...string) error {
	conn, err := c.cfg.Dial(ctx, "tcp", c.cfg.HL7)
	if err != nil {
		return err
	}
	defer conn.Close()
	defer context.AfterFunc(ctx, func() { conn.Close() })()
	id := fmt.Sprint("BENCH", c.next())
	// The patient gains a given name. To replace one would describe a twin, and raise a question.
	alphabetic, _, _ := strings.Cut(p.Name, "=")
	middle := strings.TrimSpace(strings.Split(alphabetic+"^", "^")[2] + " Renamed")
	segments = append([]string{
		fmt.Sprintf(`MSH|^~\&|%s||OSTEON||%s||%s|%s|P|2.5.1||||||UNICODE UTF-8`,
			group.Sender, c.cfg.Archive.Now.Format("20060102150405-0700"), kind, id),
		fmt.Sprintf("PID|||%s||%s^%s^%s||%s|%s", qualified(p), p.Family, p.Given, middle, p.BirthDate, p.Sex),
	}, segments...)
	if err := hl7.WriteFrame(conn, []byte(strings.Join(segments, "\r"))); err != nil {
		return err
	}
	ack, err := hl7.ReadFrame(bufio.NewReader(conn), 1<<20)
	if err != nil {
		return err
	}
	if !bytes.Contains(ack, []byte("MSA|AA")) {
		return fmt.Errorf("the message was answered with %q", ack)
	}
	return poll(ctx, func() (bool, error) {
		var log []inbox.Entry
		err := c.Call(ctx, "/v1/hl7/messages?control-id="+id, nil, &log)
		if err != nil || len(log) == 0 || log[0].State == inbox.Waiting {
			return false, err
		}
		if log[0].State != inbox.Applied {
			return false, fmt.Errorf("the message is %s: %s", log[0].State, log[0].Error)
		}
		return true, nil
	})
}

func store(ctx context.Context, c *Client, _ *subject) error {
	_, err := c.Store(ctx)
	return err
}

func update(ctx context.Context, c *Client, s *subject) error {
	p := s.patient(updated)
	if err := c.sendHL7(ctx, "ADT^A08", p); err != nil {
		return err
	}
	return c.awaitStudy(ctx, s.archive.Study(p.FirstStudy).UID, "Renamed")
}

func order(ctx context.Context, c *Client, s *subject) error {
	number, due := fmt.Sprint("N", c.next()), s.archive.Now.AddDate(0, 0, 40+s.round).Format("20060102")
	err := c.sendHL7(ctx, "ORM^O01", s.patient(updated),
		fmt.Sprintf("ORC|NW|%[1]s|%[1]s||SC||^^^%[2]s1200", number, due),
		fmt.Sprintf("OBR|1|%[1]s|%[1]s|71020^Chest||||||||||||||%[1]s|%[1]s|%[1]s||||DX", number))
	if err != nil {
		return err
	}
	return shows("/v1/worklist?date="+due, nil, `"`+number+`"`)(ctx, c, s)
}

func merge(ctx context.Context, c *Client, s *subject) error {
	from, to := s.patient(merged), s.patient(survivor)
	request := admin.CorrectionRequest{Kind: "patient merge", Patient: qualified(from), To: qualified(to), Why: reason}
	if err := c.Call(ctx, "/v1/corrections", request, nil); err != nil {
		return err
	}
	return c.awaitStudy(ctx, s.archive.Study(from.FirstStudy).UID, to.ID)
}

func erase(ctx context.Context, c *Client, s *subject) error {
	p := s.patient(erased)
	r := admin.Request{Kind: "erase", Patient: qualified(p)}
	if err := c.Call(ctx, "/v1/patient/studies"+fields{"id": r.Patient}.query(), nil, &r.Studies); err != nil {
		return err
	}
	if uid := s.archive.Study(p.FirstStudy).UID; !slices.Contains(r.Studies, uid) {
		return fmt.Errorf("the patient's studies lack %s", uid)
	}
	if err := c.decide(ctx, r, approvers...); err != nil {
		return err
	}
	return poll(ctx, func() (bool, error) {
		page, _, err := c.read(ctx, "/dicom-web/studies?PatientID="+p.ID, nil)
		return len(studies.idsIn(page)) == 0, err
	})
}
