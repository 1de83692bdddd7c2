package admin

import (
	"osteon/dicomsvc/access"
	"osteon/node/auth"
	"osteon/node/member"
)

// emergencyBytesMax bounds an EmergencyRequest.
const emergencyBytesMax = 4 << 10

// EmergencyRequest asks for emergency access.
type EmergencyRequest struct {
	// Reason is shown to auditors with everything that the caller does in the next hour.
	Reason string `json:"reason"`
}

// emergencyAPI lets a clinician see beyond the limits of the role.
type emergencyAPI struct {
	member   *member.Member
	guard    *access.Guard
	registry *auth.Registry
}

func (h *emergencyAPI) begin(c call, req EmergencyRequest) (auth.Emergency, error) {
	return h.registry.BeginEmergency(c.ctx, h.member, h.guard, c.by, req.Reason)
}
