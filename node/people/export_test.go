package people

// SkipGrace backdates the bar of a missing user, because a simulated day takes too long.
func (s *Service) SkipGrace(user string) {
	s.barred.Store(user, barring{ReasonMissing, s.now().Add(-missingGrace)})
}

// ExpiredInvitation returns an authentic secret whose time has just ended.
func (s *Service) ExpiredInvitation() string {
	nonce, _ := s.member.Local().Get(invitationRow)
	return s.invitation(nonce, s.now().Unix())
}

// InvitationFromKeys returns the secret that the ring's keys alone yield.
func (s *Service) InvitationFromKeys() string { return s.invitation(nil, s.now().Unix()+3600) }
