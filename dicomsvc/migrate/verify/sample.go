package verify

import (
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"io"
	"math/rand/v2"
	"slices"

	"osteon/dicomsvc/backlog"
	"osteon/dicomsvc/dicom"
	"osteon/dicomsvc/ingest"
	"osteon/dicomsvc/peer"
	"osteon/dicomsvc/transform"
	"osteon/raft/catalog"
)

// A pick is an instance that both sides have. A foreign one reached the ring from another sender.
type pick struct {
	study            listed
	series, instance string
	foreign          bool
}

// A sample draws instances at random from a stream. Up to half of it is reserved for foreign
// instances: the migration skipped those by their UID alone.
type sample struct {
	size            int
	random          *rand.Rand
	copied, foreign reservoir
}

type reservoir struct {
	seen int
	kept []pick
}

func (s *sample) offer(p pick) {
	r := &s.copied
	if p.foreign {
		r = &s.foreign
	}
	if r.seen++; len(r.kept) < s.size {
		r.kept = append(r.kept, p)
	} else if i := s.random.IntN(r.seen); i < s.size {
		r.kept[i] = p
	}
}

func (s *sample) picks() []pick {
	copied, foreign := s.copied.kept, s.foreign.kept
	for _, list := range [][]pick{copied, foreign} {
		s.random.Shuffle(len(list), func(i, j int) { list[i], list[j] = list[j], list[i] })
	}
	foreign = foreign[:min(len(foreign), max(s.size/2, s.size-len(copied)))]
	return slices.Concat(foreign, copied[:min(len(copied), s.size-len(foreign))])
}

// retrieveAgain compares the content of one instance, whatever its encoding. The ring's side is the
// object as it was received, without corrections.
func (r *report) retrieveAgain(ctx context.Context, source peer.Archive, p pick) (*finding, error) {
	f := &finding{study: p.study}
	var theirs [sha256.Size]byte
	var theirSyntax string
	failure, err := r.patiently(ctx, func() error {
		return source.Read(ctx, p.study.uid, p.series, p.instance, func(syntax string, body io.Reader) (err error) {
			theirSyntax = syntax
			theirs, err = dicom.ContentDigest(body, syntax)
			return err
		})
	})
	if err != nil {
		return nil, err
	}
	if failure != nil && !errors.Is(failure, peer.ErrSame) && !errors.Is(failure, peer.ErrDiffers) {
		f.note(Unreadable, p.series, p.instance, "the source did not send the instance again: "+failure.Error())
		return f, nil
	}
	ours, err := r.digestsOf(ctx, p)
	if err != nil {
		f.note(Unreadable, p.series, p.instance, "the ring's copy cannot be read: "+err.Error())
		return f, ctx.Err()
	}
	f.sampled = 1
	if _, same := ours[theirs]; same || errors.Is(failure, peer.ErrSame) {
		return f, nil
	}
	cause := "the source now sends other content than the ring has"
	for _, syntax := range ours {
		if theirSyntax != "" && syntax != theirSyntax {
			cause = fmt.Sprintf("the source sends other content, in transfer syntax %s, than the ring has in %s", theirSyntax, syntax)
		}
	}
	f.note(Differs, p.series, p.instance, cause+"; send the instance to the ring, and compare both in osteon qc list")
	return f, nil
}

// digestsOf reads each version of an instance, and returns its transfer syntax by its content digest.
func (r *report) digestsOf(ctx context.Context, p pick) (map[[sha256.Size]byte]string, error) {
	reader, done, err := r.cfg.Backlog.ReaderOf(ctx, backlog.AboutStudy(p.study.uid))
	if err != nil {
		return nil, err
	}
	versions, err := reader.Locate(ctx, p.instance)
	if done(); err != nil {
		return nil, err
	}
	digests := map[[sha256.Size]byte]string{}
	for _, l := range versions {
		if l.State == catalog.VersionLimbo {
			continue
		}
		digest, err := ingest.ContentDigest(ctx, r.cfg.Source, &l)
		if err != nil {
			return nil, err
		}
		digests[digest] = l.Instance.TransferSyntaxUID
		if transform.MayBeReport(l.Instance.SOPClassUID) { // another ring may have replaced it since
			if digest, err = ingest.ReplacedDigest(ctx, r.cfg.Source, &l); err != nil {
				return nil, err
			}
			digests[digest] = l.Instance.TransferSyntaxUID
		}
	}
	return digests, nil
}
