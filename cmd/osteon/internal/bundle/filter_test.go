package bundle

import "testing"

func TestLogOmitsWhatMayIdentifyAPatient(t *testing.T) {
	for _, before := range []string{`"record":`, `"job":"send","err":`, `"ae":"CT","err":`} {
		line := func(value string) string { return `{"time":"now",` + before + `"` + value + `"}` }
		if got := newFilter(nil).log(line("Zqxcanaria")); got != line(omitted) {
			t.Errorf("got %s, want %s", got, line(omitted))
		}
	}
}
