package dispatch_test

import (
	"fmt"
	"io"
	"net/http"
	"sync/atomic"
	"testing"

	"osteon/dicomsvc/dispatch"
	"osteon/raft/catalog"
	"osteon/raft/setting"
)

func TestASendRenewsItsTokenAndCountsDuplicatesAsSent(t *testing.T) {
	inWorld(t, 1, func(w *world) {
		w.store("CT", study, 1, 2)
		var tokens atomic.Int32
		d := w.register("WEB")
		handle := func(out http.ResponseWriter, r *http.Request) {
			io.Copy(io.Discard, r.Body)
			out.Header().Set("Content-Type", "application/json")
			switch {
			case r.URL.Path == "/token":
				fmt.Fprintf(out, `{"access_token":"t%d","expires_in":300}`, tokens.Add(1))
			case r.Header.Get("Authorization") != "Bearer t2":
				out.WriteHeader(http.StatusUnauthorized)
			default:
				const item = `{"00081155":{"vr":"UI","Value":["%s"]},"00081197":{"vr":"US","Value":[%d]}}`
				out.WriteHeader(http.StatusConflict)
				fmt.Fprintf(out, `{"00081198":{"vr":"SQ","Value":[`+item+","+item+`]}}`, study+".1.1", 45070, study+".1.2", 0x0111)
			}
		}
		d.set(func() { d.handle = handle })
		server := setting.WebPeer{URL: "http://web.invalid", TokenURL: "http://web.invalid/token"}
		w.must(w.ring.Nodes()[0].Node().Member().Do(w.Context(), catalog.Principal{}, setting.WebPeers.Key("WEB").Put(server)))
		e := w.await(w.add(dispatch.Item{Study: study, To: "WEB"}), is(dispatch.Sent))
		if e.Sent != 2 || e.Duplicates != 2 || e.Tries != 1 {
			w.Errorf("got %+v, want two duplicates at the first attempt", e)
		}
	})
}
