package needs

import "testing"

// outcome runs a test that needs something, and returns how it ended.
func outcome(t *testing.T, test func(*testing.T)) (skipped bool) {
	t.Helper()
	t.Run("inner", func(t *testing.T) {
		defer func() { skipped = t.Skipped() }()
		test(t)
	})
	return skipped
}

// setShort makes the package behave as if go test ran with or without -short.
func setShort(t *testing.T, is bool) {
	short = func() bool { return is }
	t.Cleanup(func() { short = testing.Short })
}

func TestProgramThatIsMissingSkipsTheTest(t *testing.T) {
	setShort(t, false)
	t.Setenv("HOLDFAST_TEST_ALL", "")
	if !outcome(t, func(t *testing.T) { Program(t, "nothing", "no-such-program") }) {
		t.Error("the test went on without its program")
	}
	if outcome(t, func(t *testing.T) { Program(t, "golang", "no-such-program", "go") }) {
		t.Error("the test was skipped although the second program exists")
	}
}

func TestOnlyShortSkipsTheSlowerTiers(t *testing.T) {
	for name, mark := range map[string]func(*testing.T){
		"Integration": func(t *testing.T) { Integration(t) },
		"Long":        func(t *testing.T) { Long(t) },
		"Packages":    func(t *testing.T) { Packages(t, "ruby") },
		"Program":     func(t *testing.T) { Program(t, "golang", "go") },
	} {
		for _, isShort := range []bool{false, true} {
			setShort(t, isShort)
			if skipped := outcome(t, mark); skipped != isShort {
				t.Errorf("%s with -short=%v: skipped is %v, want %v", name, isShort, skipped, isShort)
			}
		}
	}
}

func TestReleaseTestsAreSkippedWithShortAndInTestMerge(t *testing.T) {
	for _, test := range []struct {
		isShort bool
		quick   string
		want    bool
	}{{false, "", false}, {true, "", true}, {false, "1", true}} {
		setShort(t, test.isShort)
		t.Setenv("HOLDFAST_TEST_QUICK", test.quick)
		if skipped := outcome(t, func(t *testing.T) { Release(t) }); skipped != test.want {
			t.Errorf("with -short=%v and HOLDFAST_TEST_QUICK=%q: skipped is %v, want %v", test.isShort, test.quick, skipped, test.want)
		}
	}
}

func TestSeedIsFixedByTheEnvironment(t *testing.T) {
	t.Setenv("RAPID_SEED", "7")
	if got := Seed(t); got != 7 {
		t.Errorf("got the seed %d, want 7", got)
	}
}

func TestFewCasesAreTriedInTestMerge(t *testing.T) {
	t.Setenv("HOLDFAST_TEST_ALL", "1")
	t.Setenv("HOLDFAST_TEST_QUICK", "1")
	if got := Cases(2, 20); got != 2 {
		t.Errorf("got %d cases, want 2", got)
	}
}

func TestAllCasesAreTriedInTestAll(t *testing.T) {
	t.Setenv("HOLDFAST_TEST_QUICK", "")
	for all, want := range map[string]int{"": 2, "1": 20} {
		t.Setenv("HOLDFAST_TEST_ALL", all)
		if got := Cases(2, 20); got != want {
			t.Errorf("with HOLDFAST_TEST_ALL=%q: got %d cases, want %d", all, got, want)
		}
	}
}
