package health

import (
	"strings"
	"testing"

	"osteon/node/internal/reach"
	"osteon/node/member"
)

func TestAPathIsJudgedByWhatArrives(t *testing.T) {
	noTCP := reach.Result{Tested: true, UDP: true, PacketBytes: 1500}
	for _, tt := range []struct {
		port       reach.Result
		bulk, want string
		health     Health
	}{
		{reach.Result{Tested: true, UDP: true, TCP: true, PacketBytes: 1420}, "auto", "1420 bytes", HealthGood},
		{reach.Result{Tested: true, UDP: true, TCP: true, PacketBytes: 1420, DropsLarger: true}, "auto", "silently drops", HealthWarn},
		{reach.Result{Tested: true, TCP: true}, "auto", "UDP port", HealthWarn},
		{noTCP, "auto", "TCP port", HealthWarn},
		{noTCP, "tcp", "TCP port", HealthBad},
		{noTCP, "quic", "1500 bytes", HealthGood},
	} {
		if h, found, _ := judgePath(member.PeerClock{MTU: 9000}, tt.port, tt.bulk); h != tt.health || !strings.Contains(found, tt.want) {
			t.Errorf("%+v: got %s, %q", tt, h, found)
		}
	}
}
