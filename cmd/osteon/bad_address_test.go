package main

import (
	"context"
	"errors"
	"fmt"
	"net"
	"net/http"
	"strings"
	"sync/atomic"

	"osteon/dicomsvc/dicom"
	"osteon/dicomsvc/dimse"
)

// casesB23: addresses in what a client sends. The node calls none of them: at ours nobody arrives, and what names another place gets an answer that
// says where things are here. Whom it calls by C-MOVE is in the registry, which only admins write.
func casesB23(b *badBench) (cases []badCase) {
	t := b.r.t
	trap, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { trap.Close() })
	var calls atomic.Int64
	go func() { // ends with the test
		for {
			conn, err := trap.Accept()
			if err != nil {
				return
			}
			calls.Add(1)
			conn.Close()
		}
	}()
	own := b.instance(nil)
	b.r.mustStore(b.n, own)
	_, port, _ := net.SplitHostPort(trap.Addr().String())
	for name, url := range map[string]string{
		"an address": "http://127.0.0.1:" + port + "/latest/meta-data/", "this machine": "http://localhost:" + port + "/", "over TLS": "https://127.0.0.1:" + port + "/",
		"the admin's door": "http://" + b.n.HTTP + "/admin/v1/qc", "the admin's socket": "unix://" + b.n.Dir + "/admin.sock", "a file": "file:///etc/passwd",
	} {
		cases = append(cases, badCase{"BulkDataURI: " + name, func(ctx context.Context) error {
			in, _ := b.dataset()
			body := fmt.Sprintf(`[{"00080016":{"vr":"UI","Value":[%q]},"00080018":{"vr":"UI","Value":[%q]},"0020000D":{"vr":"UI","Value":[%q]},"0020000E":{"vr":"UI","Value":[%q]},`+
				`"00420011":{"vr":"OB","BulkDataURI":%q}}]`, in.class, in.uid, in.study, in.series, url)
			answer, err := b.request(ctx, "POST", "/dicom-web/studies", strings.NewReader(body), 400, "Content-Type", "application/dicom+json")
			if err == nil && !strings.Contains(string(answer), `"00081197"`) {
				err = fmt.Errorf("no Failure Reason in %.300s", answer)
			}
			return err
		}}, b.getWant("url= "+name, "/dicom-web/studies?limit=1&url="+url, 200), b.getWant("WADO-URI, url= "+name, "/dicom-web/wado?requestType=WADO&url="+url, 400),
			badCase{"Retrieve URL and AE Title: " + name, func(ctx context.Context) error {
				in := b.instance(func(d *dicom.Dataset) {
					d.SetStrings(dicom.RetrieveURL, url)
					d.SetStrings(dicom.RetrieveAETitle, "ELSEWHERE")
				})
				if err := b.keptWant("", in).do(ctx); err != nil {
					return err
				}
				answer, err := b.request(ctx, "GET", "/dicom-web/studies?includefield=all&StudyInstanceUID="+in.study, nil, 200)
				if err == nil && (strings.Contains(string(answer), url) || !strings.Contains(string(answer), "http://"+b.n.HTTP+"/dicom-web/studies/"+in.study)) {
					err = fmt.Errorf("the study is somewhere else: %.600s", answer)
				}
				found, findErr := find(ctx, b.n, "STUDY", map[dicom.Tag]string{dicom.StudyInstanceUID: in.study})
				if findErr == nil && (len(found) != 1 || found[0].String(dicom.RetrieveAETitle) != b.n.AET) {
					findErr = fmt.Errorf("C-FIND found %v", found)
				}
				return errors.Join(err, findErr)
			}})
	}
	must(t, nil, "ae", "add", "INWARD", "--address", b.n.DIMSE, "--dir", b.n.Dir)
	return append(cases,
		b.moveWant("to nobody", own.study, "NOBODY", dimse.StatusUnknownDestination),
		b.moveWant("to an address", own.study, "127.0.0.1:"+port, dimse.StatusUnknownDestination),
		b.moveWant("to an AE that is the node itself", own.study, "INWARD", dimse.StatusSuccess), // which has it
		badCase{"another name for the node", func(ctx context.Context) error { // as after DNS rebinding
			request, err := http.NewRequestWithContext(ctx, http.MethodGet, "http://"+b.n.HTTP+"/dicom-web/studies", nil)
			if err != nil {
				return err
			}
			request.Host = "rebound.example:" + port
			response, err := http.DefaultClient.Do(request)
			if err != nil {
				return err
			}
			response.Body.Close()
			if response.StatusCode != http.StatusForbidden {
				err = errors.New(response.Status)
			}
			return err
		}},
		badCase{"calls", func(context.Context) error { // the last case
			if n := calls.Load(); n > 0 {
				return fmt.Errorf("the node called %d times where somebody wanted it to", n)
			}
			return nil
		}})
}
