package people

// SkipGrace backdates the bar of a missing user, because a simulated day takes too long.
func (s *Service) SkipGrace(user string) {
	s.barred.Store(user, barring{ReasonMissing, s.now().Add(-missingGrace)})
}

// ExpiredInvitation returns an authentic secret whose time has just ended.
func (s *Service) ExpiredInvitation() string { return s.invitation(s.now().Unix()) }
