package people

// SkipGrace backdates the bar of a missing user, because a simulated day takes too long.
func (s *Service) SkipGrace(user string) {
	s.barred.Store(user, barring{ReasonMissing, s.now().Add(-missingGrace)})
}
