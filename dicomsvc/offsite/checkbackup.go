package offsite

import (
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"io"

	"osteon/erasure/bucket"
)

// checkBackup raises the alarm for files of the continuous backup that are hidden or overwritten.
// The ring writes each of them once, and removes it with all its versions. Their writer locks them.
func (p *copyPass) checkBackup(ctx context.Context) error {
	to := p.copies.to()
	if to.IsDirectory() { // it has no versions to compare
		return nil
	}
	for all, err := range to.ListVersions(ctx, copiedBackup+"/") {
		if err != nil {
			return err
		}
		p.listed += len(all)
		switch content := bucket.WithContent(all); {
		case len(content) == 0:
		case all[0].DeleteMarker:
			p.alarm(fmt.Sprintf("%.200q is hidden by delete marker %.100q", all[0].Name, all[0].ID))
		default:
			if same, err := p.sameBytes(ctx, all[0], content[len(content)-1]); err == nil && !same {
				p.alarm(fmt.Sprintf("%.200q is overwritten by version %.100q", all[0].Name, all[0].ID))
			} else if err != nil && !errors.Is(err, bucket.ErrNotFound) {
				p.readErr = fmt.Errorf("verify %.200q: %w", all[0].Name, err)
			}
		}
	}
	return nil
}

// sameBytes reports whether v is the original, or the same upload sent twice. Encryption at the
// service gives such an upload another ETag, so it is read, but only once.
func (p *copyPass) sameBytes(ctx context.Context, v, original bucket.Version) (bool, error) {
	if v.Size != original.Size || v.ETag == original.ETag {
		return v.Size == original.Size, nil
	}
	key := bucket.Version{Name: v.Name, ID: v.ID, ETag: v.ETag}
	same, known := p.wasShards[key]
	if !known {
		have, err1 := sumOf(ctx, p.copies.to(), v)
		want, err2 := sumOf(ctx, p.copies.to(), original)
		if err := errors.Join(err1, err2); err != nil {
			return false, err
		}
		same = have == want
	}
	p.isShards[key] = same
	return same, nil
}

func sumOf(ctx context.Context, in *bucket.Bucket, v bucket.Version) (string, error) {
	f, err := in.OpenVersion(ctx, v)
	if err != nil {
		return "", err
	}
	defer f.Close()
	sum := sha256.New()
	_, err = io.Copy(sum, io.NewSectionReader(f, 0, f.Size()))
	return string(sum.Sum(nil)), err
}
