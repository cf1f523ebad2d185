package run

import (
	"os/exec"
	"syscall"
	"testing"
)

// A short command can end before the kill switch is armed, and cron would mail any warning.
func TestCommandThatHasAlreadyEndedCausesNoWarning(t *testing.T) {
	command := exec.Command("true")
	command.SysProcAttr = &syscall.SysProcAttr{Setpgid: true}
	if err := command.Run(); err != nil {
		t.Fatal(err)
	}
	text := stderrOf(t, func() {
		disarm := new(Command).killGroupOnDeath(&group{pid: command.Process.Pid})
		disarm()
	})
	if text != "" {
		t.Errorf("got %q on standard error, want nothing", text)
	}
}
