package health

import (
	"net/netip"
	"strings"
	"testing"
)

func TestAddressOfAnotherNodeIsNotReached(t *testing.T) {
	at := netip.MustParseAddrPort
	for target, want := range map[string]bool{"192.0.2.1:7": true, "127.0.1.1:7": true, "192.0.2.1:8": false} {
		if got := leadsElsewhere([]netip.AddrPort{at(target)}, []netip.AddrPort{at("192.0.2.1:7")}, at("192.0.2.2:7")); got != want {
			t.Errorf("%s leads elsewhere: %t, want %t", target, got, want)
		}
	}
}

func TestAddressThatOnlySomeTriedIsAWarning(t *testing.T) {
	f := unreachedFinding("b1", "old:7", "new:7", []string{"c1"}, false)
	if f.Health != HealthWarn || !strings.HasPrefix(f.Found, "c1 cannot reach b1") {
		t.Errorf("got %+v", f)
	}
}
