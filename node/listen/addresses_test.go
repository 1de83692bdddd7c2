package listen

import (
	"strings"
	"testing"
)

func TestChooseHost(t *testing.T) {
	for _, c := range []struct{ bound, hosts, advertise, called, want string }{
		{"::", "pacs 10.0.0.1", "link:7400", "called", "pacs"},
		{"0.0.0.0", "", "link:7400", "called", "link"},
		{"10.0.0.1", "", "link:7400", "called", "10.0.0.1"},
		{"::", "", "127.0.0.1:7400", "called", "called"},
		{"::", "", "127.0.0.1:7400", "", "127.0.0.1"},
		{"127.0.0.1", "pacs", "link:7400", "called", "127.0.0.1"},
		{"127.0.0.1", "localhost", "localhost:7400", "", "localhost"},
	} {
		if got := chooseHost(c.bound, strings.Fields(c.hosts), c.advertise, c.called); got != c.want {
			t.Errorf("got %s for %+v", got, c)
		}
	}
}
