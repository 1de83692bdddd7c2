package transfer

import (
	"context"
	"fmt"

	"osteon/dicomsvc/dicom"
	"osteon/dicomsvc/dispatch"
	"osteon/dicomsvc/status"
	"osteon/dicomsvc/webhook"
)

// openWebhooks makes webhooks a kind of destination of the queue.
func (s *Services) openWebhooks(cfg Config) {
	s.WebhookHosts = webhook.NewHosts(webhook.HostsConfig{
		Catalog: cfg.Catalog, CatchUp: cfg.Archive.Ring().Wait, Rand: cfg.Env.Rand, Now: cfg.Env.Now,
	})
	s.Dispatch.Register(dispatch.KindWebhook, webhook.NewSink(webhook.Config{
		Hosts: s.WebhookHosts, MapUIDs: s.mapUIDs, Header: cfg.firstHeader, Dial: cfg.Env.Dial, Now: cfg.Env.Now,
		Proxy: cfg.proxy(),
	}))
}

func (s *Services) mapUIDs(ctx context.Context, profile, study string) (func(string) string, error) {
	p, err := s.Projects.Open(ctx, profile)
	if err == nil {
		_, err = p.Remember(ctx, study)
	}
	if err != nil {
		return nil, err
	}
	return p.Cleaner.UID, nil
}

func (cfg Config) firstHeader(ctx context.Context, study string) (*dicom.Dataset, error) {
	for found, err := range cfg.headers(ctx, study) {
		if err != nil {
			return nil, err
		}
		return found.Header, nil
	}
	return nil, fmt.Errorf("%w: the study has no instance any more", status.ErrNotFound)
}
