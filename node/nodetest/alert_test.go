package nodetest_test

import (
	"bufio"
	"context"
	"encoding/json"
	"errors"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"osteon/node/admin"
	"osteon/node/nodetest"
	"osteon/raft/catalog"
)

// Real nodes, with their checks and their link. Only c1 reaches the receiver.
func TestRingWithoutAQuorumCallsForHelp(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		inbox := make(chan string, 100)
		dial := func(_ context.Context, node, address string) (net.Conn, error) {
			if node != "c1" || address != "pager.invalid:80" {
				return nil, errors.New("connection refused")
			}
			client, server := net.Pipe()
			go receive(server, inbox) // ends with the connection
			return client, nil
		}
		ring := nodetest.New(t, nodetest.Config{Seed: 1, Dial: dial})
		defer ring.Close()
		a1, b1, _ := ring.Found("a1", "a"), ring.Join("b1", "b"), ring.Join("c1", "c")
		ring.AwaitReady()

		api, answer := http.NewServeMux(), httptest.NewRecorder()
		caller := func(*http.Request) catalog.Principal { return admin.SocketCaller(a1.Node().ID()) }
		a1.Node().Admin().Mount(api, caller)
		body := strings.NewReader(`{"name": "pager", "webhook": "http://pager.invalid"}`)
		api.ServeHTTP(answer, httptest.NewRequest("POST", "/v1/alerts", body))
		if answer.Code != http.StatusOK {
			t.Fatal(answer.Body)
		}
		expect := func(parts ...string) {
			t.Helper()
			time.Sleep(3 * time.Minute)
			var got []string
			for len(inbox) > 0 {
				got = append(got, <-inbox)
			}
			t.Log(got)
			for _, part := range parts {
				if len(got) != 1 || !strings.Contains(got[0], part) {
					t.Fatalf("got %d messages, want one with %q", len(got), part)
				}
			}
		}
		a1.Disk.SetFree(8<<30, 100<<30)
		expect("node a1 (space)")
		a1.Kill()
		b1.Kill()
		expect("Critical: site a (a1), site b (b1) cannot be reached", "quorum")
		a1.Start()
		b1.Start()
		expect("Resolved: site a (a1), site b (b1)", "still open: node a1 (space)")
	})
}

func receive(conn net.Conn, inbox chan<- string) {
	defer conn.Close()
	var event struct{ Type, Text string }
	r, err := http.ReadRequest(bufio.NewReader(conn))
	if err != nil || json.NewDecoder(r.Body).Decode(&event) != nil {
		return
	}
	if event.Type != "alert.summary" { // its hour depends on the machine's time zone
		inbox <- event.Text
	}
	io.WriteString(conn, "HTTP/1.1 204 No Content\r\n\r\n")
}
