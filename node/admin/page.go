package admin

import (
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"math"
	"net/url"
	"reflect"
	"strconv"
	"strings"

	"osteon/node/config"
)

// The query parameters of a paged route.
const (
	pageSizeParameter  = "page-size"
	pageTokenParameter = "page-token"
)

const (
	pageSizeDefault = 1000
	pageSizeMax     = 10000
)

// A page is the part of a list that a request asks for.
type page struct {
	size int
	// token is empty for the first page, and otherwise what the handler returned as next. It comes
	// from the caller, so the handler must check it.
	token string
}

func (c call) page() (page, error) {
	p := page{size: pageSizeDefault, token: c.query.Get(pageTokenParameter)}
	if c.query.Has(pageSizeParameter) {
		var err error
		if p.size, err = strconv.Atoi(c.query.Get(pageSizeParameter)); err != nil || p.size < 1 || p.size > pageSizeMax {
			return p, fmt.Errorf("%w: %s must be a number from 1 to %d", config.ErrUsage, pageSizeParameter, pageSizeMax)
		}
	}
	return p, nil
}

// linkNext names the next page in the header Link (RFC 8288). An empty token marks the last page.
func (c call) linkNext(token string) {
	if token != "" {
		query := c.request.URL.Query()
		query.Set(pageTokenParameter, token)
		c.header.Set("Link", fmt.Sprintf(`<%s?%s>; rel="next"`, c.request.URL.EscapedPath(), query.Encode()))
	}
}

// paged makes a handler that answers with one page of a list, as a JSON array. f returns the token
// of the next page, or "" with the last one.
func paged[T any](f func(call, page) (items []T, next string, err error)) Handler {
	return whole(func(c call) ([]T, error) {
		p, err := c.page()
		if err != nil {
			return nil, err
		}
		items, next, err := f(c, p)
		if err != nil {
			return nil, err
		}
		c.linkNext(next)
		if items == nil {
			items = []T{}
		}
		return items, nil
	}).withPages()
}

// pagedOrWhole is paged for a route that returns the whole list to a caller who asks for no page.
func pagedOrWhole[T any](f func(call, page) (items []T, next string, err error)) Handler {
	return paged(func(c call, p page) ([]T, string, error) {
		if !c.query.Has(pageSizeParameter) && !c.query.Has(pageTokenParameter) {
			p.size = math.MaxInt
		}
		return f(c, p)
	})
}

func (h Handler) withPages() Handler {
	h.Paged = true
	return h.withQuery(pageSizeParameter, pageTokenParameter)
}

var errPageToken = fmt.Errorf("%w: %s is not valid; take it from the Link header of the page before", config.ErrUsage, pageTokenParameter)

// position reads a token that is a position in a list.
func position(token string) (int, error) {
	n, err := strconv.ParseUint(cmp.Or(token, "0"), 10, 31)
	if err != nil {
		return 0, errPageToken
	}
	return int(n), nil
}

// inPages cuts the slice that f returns to the page that the caller asks for. A caller who asks for
// no page gets the whole slice.
func inPages[A any](f func(call) (A, error)) func(call) (A, error) {
	return func(c call) (list A, err error) {
		if !c.query.Has(pageSizeParameter) && !c.query.Has(pageTokenParameter) {
			return f(c)
		}
		p, err := c.page()
		if err != nil {
			return list, err
		}
		from, err := position(p.token)
		if err != nil {
			return list, err
		}
		if !c.query.Has("limit") { // one item beyond the page tells whether another page follows
			c.query.Set("limit", strconv.Itoa(min(min(from, studiesMax)+p.size+1, studiesMax)))
		}
		if list, err = f(c); err != nil {
			return list, err
		}
		all := reflect.ValueOf(list)
		from = min(from, all.Len())
		to := min(from+p.size, all.Len())
		if to < all.Len() {
			c.linkNext(strconv.Itoa(to))
		}
		return all.Slice(from, to).Interface().(A), nil
	}
}

// eachItem gets every page of a paged route, and calls f with each item until f returns an error.
func eachItem[T any](ctx context.Context, a conn, path string, query url.Values, f func(T) error) error {
	for rest := query.Encode(); ; {
		response, err := a.open(ctx, "GET", path+"?"+rest, nil)
		if err != nil {
			return err
		}
		var items []T
		err = json.NewDecoder(response.Body).Decode(&items)
		response.Body.Close()
		if err != nil {
			return fmt.Errorf("read the node's answer: %w", err)
		}
		for _, item := range items {
			if err := f(item); err != nil {
				return err
			}
		}
		link, _, _ := strings.Cut(response.Header.Get("Link"), ">")
		if _, rest, _ = strings.Cut(link, "?"); rest == "" {
			return nil
		}
	}
}
