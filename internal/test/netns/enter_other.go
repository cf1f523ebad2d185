//go:build !linux

package netns

func (*namespace) enter(func() error) error { return ErrNotPermitted }
