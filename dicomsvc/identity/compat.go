package identity

import "context"

// Run returns when ctx ends. RunCheck finds the likely duplicates.
func (s *Service) Run(ctx context.Context) { <-ctx.Done() }
