package main

import (
	"bufio"
	"bytes"
	"fmt"
	"io"
	"net"
	"regexp"
	"strconv"
	"testing"
	"time"

	"osteon/dicomsvc/hl7"
)

// BenchmarkHL7 sends admissions and orders over one connection to a ring of three sites, and waits
// for each acknowledgement. It reports the rate of acknowledgements, and the rate up to the moment
// at which the ring has applied every message.
func BenchmarkHL7(b *testing.B) {
	r := startRing(b, 3, 1)
	conn, err := net.Dial("tcp", r.node("a1").HL7)
	if err != nil {
		b.Fatal(err)
	}
	defer conn.Close()
	answers := bufio.NewReader(conn)
	began, sent := time.Now(), 0
	for ; b.Loop(); sent++ {
		kind, rest := "ADT^A04", "PV1||O\r"
		if sent%2 == 1 {
			kind, rest = "ORM^O01", fmt.Sprintf("ORC|NW|O%d|||SC||^^^20300102080000\rOBR|1|O%[1]d||CTH^CT head||||||||||||||A%[1]d|R%[1]d|S%[1]d||||CT\r", sent)
		}
		text := fmt.Sprintf("MSH|^~\\&|RIS|WARD|OSTEON||20260102030405||%s|%d|P|2.5.1\rPID|||P%d^^^H||Bench^Number%[3]d||19700101|F\r%s", kind, sent, sent/2, rest)
		if err := hl7.WriteFrame(conn, []byte(text)); err != nil {
			b.Fatal(err)
		}
		if ack, err := hl7.ReadFrame(answers, 1<<16); err != nil || !bytes.Contains(ack, []byte("\rMSA|AA|")) {
			b.Fatalf("message %d: got %q, %v", sent, ack, err)
		}
	}
	b.ReportMetric(float64(sent)/time.Since(began).Seconds(), "acks/s")
	counter := regexp.MustCompile(`(?m)^osteon_hl7_applied_messages_total (\d+)$`)
	r.eventually("every message is applied", func() bool {
		applied := 0
		for _, id := range []string{"a1", "b1", "c1"} {
			resp, err := r.node(id).httpGet("/metrics")
			if err != nil {
				b.Fatal(err)
			}
			text, err := io.ReadAll(resp.Body)
			resp.Body.Close()
			found := counter.FindSubmatch(text)
			if err != nil || found == nil {
				b.Fatalf("metrics of %s: %s, %v", id, resp.Status, err)
			}
			n, _ := strconv.Atoi(string(found[1])) // the pattern has only digits
			applied += n
		}
		return applied >= sent
	})
	b.ReportMetric(float64(sent)/time.Since(began).Seconds(), "applied/s")
}
