package bench

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"io"
	"mime/multipart"
	"net/http"
	"net/textproto"
	"slices"
	"time"

	"osteon/dicomsvc/dimse"
	"osteon/dicomsvc/dul"
)

// line is one worker's association; it is opened again when it broke.
type line struct {
	target   Target
	contexts []dul.ProposedContext
	roles    []dul.Role
	client   *dimse.Client
}

func (l *line) open(ctx context.Context) (*dimse.Client, error) {
	if l.client == nil {
		client, err := l.target.associate(ctx, l.contexts, l.roles...)
		if err != nil {
			return nil, err
		}
		l.client = client
	}
	return l.client, nil
}

func (l *line) close() {
	if l.client != nil {
		l.client.Close()
		l.client = nil
	}
}

// lines are the associations of all workers.
func (t Target) lines(workers int, contexts []dul.ProposedContext, roles ...dul.Role) []*line {
	out := make([]*line, max(workers, 1))
	for i := range out {
		out[i] = &line{target: t, contexts: contexts, roles: roles}
	}
	return out
}

// releaseAll ends the associations in order, as far as the archive answers.
func releaseAll(ctx context.Context, lines []*line) {
	for _, l := range lines {
		if l.client != nil {
			ctx, cancel := context.WithTimeout(ctx, releaseWait)
			l.client.Release(ctx) // all is measured: what becomes of it changes nothing
			cancel()
		}
		l.close()
	}
}

const releaseWait = 5 * time.Second

// Store sends instances of the source, from number first on, by C-STORE, one association a worker, as many at once on each as the load's
// window says. A response other than success or a warning is an error. Where the archive agrees to a smaller window, the Load of the
// Result says so.
func Store(ctx context.Context, target Target, source *Source, first int, load Load) (*Result, error) {
	if load.Window > 0 {
		return storeWindowed(ctx, target, source, first, load)
	}
	sets := slices.Collect(slices.Chunk(source.kinds(), contextsMax))
	lines := make([][]*line, len(sets)) // of all workers, for each set of contexts
	for i, kinds := range sets {
		lines[i] = target.lines(load.Workers, contexts(kinds))
	}
	defer func() { releaseAll(ctx, slices.Concat(lines...)) }()
	return run(ctx, target, "C-STORE "+source.Profile.Name, load, func(ctx context.Context, worker, n int) (done, error) {
		in := source.Instance(first + n)
		return lines[in.kind/contextsMax][worker].store(ctx, in)
	})
}

// contextsMax is how many presentation contexts an association can have: their IDs are odd and below 256 (PS3.8 §9.3.2.2).
const contextsMax = 128

// contexts proposes one for each kind.
func contexts(kinds []kind) (list []dul.ProposedContext) {
	for i, k := range kinds {
		list = append(list, dul.ProposedContext{ID: byte(2*i + 1), AbstractSyntax: k.class, TransferSyntaxes: []string{k.syntax}})
	}
	return list
}

// errRefused means that the archive is there and does not want what it was sent or asked.
var errRefused = errors.New("refused")

// notTaken is the error for an instance whose kind was not accepted.
func (in *Instance) notTaken() error {
	return fmt.Errorf("%w: SOP class %s in transfer syntax %s", errRefused, in.SOPClass, in.TransferSyntax)
}

// refusal is the error for a response that is none of success. What the archive says about files of patients is theirs.
func (s *Source) refusal(operation string, status uint16, comment string) error {
	if s.files != nil {
		comment = ""
	}
	return fmt.Errorf("%w: %s answered %04XH %s", errRefused, operation, status, comment)
}

// store sends one instance over the line's association.
func (l *line) store(ctx context.Context, in *Instance) (done, error) {
	client, err := l.open(ctx)
	if err != nil {
		return done{}, err
	}
	response, err := client.Store(ctx, dimse.StoreArgs{SOPClass: in.SOPClass, SOPInstance: in.SOPInstanceUID, Syntax: in.TransferSyntax, From: in})
	if errors.Is(err, dul.ErrContext) && len(client.Contexts()) > 0 {
		return done{}, in.notTaken()
	}
	if err != nil {
		l.close()
		return done{}, err
	}
	return in.stored(response.Status, response.ErrorComment)
}

// stored judges the response to a C-STORE of the instance.
func (in *Instance) stored(status uint16, comment string) (done, error) {
	if status != dimse.StatusSuccess && status>>12 != 0xB {
		return done{}, in.source.refusal("C-STORE", status, comment)
	}
	return done{instances: 1, bytes: in.Size()}, nil
}

// storeWindowed is Store with several operations under way on each association.
func storeWindowed(ctx context.Context, target Target, source *Source, first int, load Load) (*Result, error) {
	workers := max(load.Workers, 1)
	var pipes []*pipe // of all workers, for one set of contexts after the other
	for kinds := range slices.Chunk(source.kinds(), contextsMax) {
		for range workers {
			pipes = append(pipes, &pipe{target: target, contexts: contexts(kinds), window: load.Window})
		}
	}
	result, err := run(ctx, target, fmt.Sprintf("C-STORE %s, window %d", source.Profile.Name, load.Window), load, func(ctx context.Context, worker, n int) (done, error) {
		in := source.Instance(first + n)
		response, err := pipes[in.kind/contextsMax*workers+worker/load.Window].store(ctx, in)
		if err != nil {
			return done{}, err
		}
		return in.stored(response.Status, response.ErrorComment)
	})
	ctx, cancel := context.WithTimeout(ctx, releaseWait)
	defer cancel()
	for _, p := range pipes {
		p.close(ctx)
		if result != nil && p.agreed > 0 {
			result.Load.Window = min(result.Load.Window, p.agreed)
		}
	}
	return result, err
}

// StoreWeb sends instances by STOW-RS (PS3.18 §10.5), batch of them in a request. Anything but 200 is an error.
func StoreWeb(ctx context.Context, target Target, source *Source, first, batch int, load Load) (*Result, error) {
	client := target.client(load.Workers)
	defer client.CloseIdleConnections()
	batch = max(batch, 1)
	return run(ctx, target, fmt.Sprintf("STOW-RS %s, %d a request", source.Profile.Name, batch), load, func(ctx context.Context, _, n int) (done, error) {
		var sent done
		body, pipe := io.Pipe()
		parts := multipart.NewWriter(pipe)
		go func() { // ends when the request has read, or closed, the body
			buffered := bufio.NewWriterSize(pipe, 256<<10)
			parts := newParts(buffered, parts.Boundary())
			for i := range batch {
				in := source.Instance(first + n*batch + i)
				if err := parts.write(in); err != nil {
					pipe.CloseWithError(err)
					return
				}
				sent.instances++
				sent.bytes += in.Size()
			}
			pipe.CloseWithError(errors.Join(parts.Close(), buffered.Flush()))
		}()
		defer body.Close()
		request, err := http.NewRequestWithContext(ctx, http.MethodPost, target.Web+"/studies", body)
		if err != nil {
			return done{}, err
		}
		target.authorize(request)
		request.Header.Set("Content-Type", `multipart/related; type="application/dicom"; boundary=`+parts.Boundary())
		request.Header.Set("Accept", "application/dicom+json")
		if err := drain(client, request, http.StatusOK); err != nil {
			return done{}, err
		}
		return sent, nil
	})
}

// partWriter writes instances as parts of a multipart/related body.
type partWriter struct{ *multipart.Writer }

func newParts(w io.Writer, boundary string) partWriter {
	parts := multipart.NewWriter(w)
	parts.SetBoundary(boundary) // one that this package has made
	return partWriter{parts}
}

func (p partWriter) write(in *Instance) error {
	part, err := p.CreatePart(textproto.MIMEHeader{"Content-Type": {"application/dicom"}})
	if err != nil {
		return err
	}
	if _, err := part.Write(in.fileHead()); err != nil {
		return err
	}
	_, err = in.WriteTo(part)
	return err
}

// drain sends a request, reads its answer to the end and wants the status.
func drain(client *http.Client, request *http.Request, status int) error {
	_, err := fetch(client, request, io.Discard, status)
	return err
}

// fetch copies the answer's body to w and returns its length.
func fetch(client *http.Client, request *http.Request, w io.Writer, status int) (int64, error) {
	response, err := client.Do(request)
	if err != nil {
		return 0, err
	}
	defer response.Body.Close()
	n, err := io.Copy(w, response.Body)
	if response.StatusCode != status {
		return n, fmt.Errorf("%s answered %s", request.Method, response.Status)
	}
	return n, err
}
