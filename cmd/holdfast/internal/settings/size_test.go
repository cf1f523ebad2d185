package settings

import "testing"

func TestSizesAcceptUnits(t *testing.T) {
	for text, want := range map[string]Size{"0": 0, "2147483647": 1<<31 - 1, "64MiB": 64 << 20, "64Mi": 64 << 20, "1.5 kib": 1536, "2MB": 2e6} {
		var got Size
		if err := got.UnmarshalText([]byte(text)); err != nil || got != want {
			t.Errorf("%q: got %d, %v, want %d", text, got, err, want)
		}
	}
	for _, text := range []string{"", "MiB", "-1", "0.5", "1,5MiB", "2GiB", "99999EiB", "5s"} {
		if err := new(Size).UnmarshalText([]byte(text)); err == nil {
			t.Errorf("%q was accepted, want an error", text)
		}
	}
	if err := new(PositiveSize).UnmarshalText([]byte("0KiB")); err == nil {
		t.Error("0KiB was accepted as a positive size, want an error")
	}
}
