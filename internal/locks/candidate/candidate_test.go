package candidate

import "testing"

func TestIs(t *testing.T) {
	for _, test := range []struct {
		uid, note string
		want      bool
	}{
		{UID("team/host/42/MMENJTNMRF5WBYLT"), "", true},
		{"host/42/MMENJTNMRF5WBYLT", "election: machine-1", true},
		{"host/42/MMENJTNMRF5WBYLT", "machine-1", false},
		{"elect-1/42/MMENJTNMRF5WBYLT", "", false},
		{"crm/lead-00Q5g00000AbCdEFGH", "", false},
	} {
		if got := Is(test.uid, test.note); got != test.want {
			t.Errorf("Is(%q, %q) = %v, want %v", test.uid, test.note, got, test.want)
		}
	}
}
