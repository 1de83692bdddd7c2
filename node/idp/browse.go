package idp

import (
	"context"
	"fmt"
	"net"
	"net/http"
	"net/url"
	"strconv"
	"sync"
	"time"

	"osteon/node/config"
	"osteon/node/people"
)

// Browse signs the user of the command line in at an OpenID provider. It listens on 127.0.0.1 and
// calls show with the address that the user must open, in a browser on the same machine. The node at
// base relays the provider's answer to that listener, and finish trades the answer for a ticket.
// Thus the ticket never passes through the browser.
func Browse(ctx context.Context, env config.Env, base, provider string, show func(address string),
	finish func(context.Context, Answer) (people.Ticket, error)) (people.Ticket, error) {
	env = env.Filled()
	secret, err := NewSecret(env.Rand)
	if err != nil {
		return people.Ticket{}, err
	}
	listener, err := env.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		return people.Ticket{}, fmt.Errorf("listen for the browser: %w", err)
	}
	ctx, cancel := context.WithTimeout(ctx, AttemptLife)
	defer cancel()
	type result struct {
		ticket people.Ticket
		err    error
	}
	var once sync.Once
	done := make(chan result, 1)
	mux := http.NewServeMux()
	mux.HandleFunc("GET /"+Challenge(secret), func(w http.ResponseWriter, r *http.Request) {
		once.Do(func() {
			ticket, err := finish(ctx, AnswerOf(r.URL.Query(), secret))
			if err != nil {
				http.Error(w, "The sign-in failed: "+err.Error(), http.StatusForbidden)
			} else {
				w.Header().Set("Content-Type", "text/plain; charset=utf-8")
				fmt.Fprintf(w, "You are signed in to Osteon as %s. You can close this page.\n", ticket.User)
			}
			done <- result{ticket, err}
		})
	})
	server := &http.Server{Handler: mux, ReadHeaderTimeout: timeout}
	go server.Serve(listener)
	defer func() {
		ending, cancel := context.WithTimeout(context.WithoutCancel(ctx), time.Second)
		defer cancel()
		server.Shutdown(ending) // lets the browser receive its page
		server.Close()
	}()
	query := url.Values{"port": {strconv.Itoa(listener.Addr().(*net.TCPAddr).Port)}, "challenge": {Challenge(secret)}}
	show(base + LoginPath + url.PathEscape(provider) + "?" + query.Encode())
	select {
	case r := <-done:
		return r.ticket, r.err
	case <-ctx.Done():
		return people.Ticket{}, fmt.Errorf("no browser finished the sign-in; run osteon login again: %w", ctx.Err())
	}
}
