package health

// Health is the result of a check.
type Health string

// The results of a check. HealthUnknown means that the check could not run.
const (
	HealthGood    Health = "ok"
	HealthWarn    Health = "warning"
	HealthBad     Health = "bad"
	HealthUnknown Health = "unknown"
)

// Finding is one check of the doctor.
type Finding struct {
	Check  string `json:"check"`
	Health Health `json:"health"`
	Found  string `json:"found"`
	Remedy string `json:"remedy,omitempty"`
}

// noting takes one finding.
type noting func(check string, h Health, remedy, found string, args ...any)

func worse(warn, bad bool) Health {
	switch {
	case bad:
		return HealthBad
	case warn:
		return HealthWarn
	}
	return HealthGood
}
