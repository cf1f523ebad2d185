// Command archive packs a directory into a release archive, for script/release.sh. It adds a
// software bill of materials (SBOM) that lists the Go modules in the binary. The output is
// reproducible on any machine.
//
//	archive DIRECTORY PROGRAM VERSION SECONDS
//
// The archive is written to DIRECTORY.tar.gz. All files in it get the Unix timestamp SECONDS.
package main

import (
	"archive/tar"
	"compress/gzip"
	"debug/buildinfo"
	"encoding/json"
	"errors"
	"io/fs"
	"log"
	"os"
	"path"
	"path/filepath"
	"strconv"
	"strings"
	"time"
)

func main() {
	log.SetFlags(0)
	if len(os.Args) != 5 {
		log.Fatal("usage: archive DIRECTORY PROGRAM VERSION SECONDS")
	}
	dir, program, version := os.Args[1], os.Args[2], os.Args[3]
	seconds, err := strconv.ParseInt(os.Args[4], 10, 64)
	if err != nil {
		log.Fatal(err)
	}
	if err := writeSBOM(filepath.Join(dir, "sbom.cdx.json"), filepath.Join(dir, program), version); err != nil {
		log.Fatal(err)
	}
	if err := pack(dir+".tar.gz", dir, program, time.Unix(seconds, 0)); err != nil {
		log.Fatal(err)
	}
}

// component is an entry in a CycloneDX SBOM.
type component struct {
	Type    string `json:"type"`
	Name    string `json:"name"`
	Version string `json:"version"`
	PURL    string `json:"purl,omitempty"`
}

// writeSBOM writes an SBOM to the named file. The program argument is the path of a Go binary. The
// SBOM lists the modules in that binary's build information.
func writeSBOM(file, program, version string) error {
	info, err := buildinfo.ReadFile(program)
	if err != nil {
		return err
	}
	library := func(name, version string) component {
		return component{Type: "library", Name: name, Version: version, PURL: "pkg:golang/" + name + "@" + version}
	}
	components := []component{library("std", strings.TrimPrefix(info.GoVersion, "go"))}
	for _, module := range info.Deps {
		if module.Replace != nil {
			module = module.Replace
		}
		components = append(components, library(module.Path, module.Version))
	}
	text, err := json.MarshalIndent(map[string]any{
		"bomFormat":   "CycloneDX",
		"specVersion": "1.5",
		"version":     1,
		"metadata":    map[string]any{"component": component{Type: "application", Name: "holdfast", Version: version}},
		"components":  components,
	}, "", "  ")
	if err != nil {
		return err
	}
	return os.WriteFile(file, append(text, '\n'), 0o644)
}

// pack writes the files in dir, sorted by name, to the archive file. The program argument names the
// only file that is marked executable.
func pack(file, dir, program string, at time.Time) (err error) {
	out, err := os.Create(file)
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, out.Close()) }()
	zipped, err := gzip.NewWriterLevel(out, gzip.BestCompression)
	if err != nil {
		return err
	}
	archive := tar.NewWriter(zipped)
	files := os.DirFS(dir)
	err = fs.WalkDir(files, ".", func(name string, entry fs.DirEntry, err error) error {
		if err != nil || entry.IsDir() {
			return err
		}
		text, err := fs.ReadFile(files, name)
		if err != nil {
			return err
		}
		header := &tar.Header{Name: path.Join(filepath.Base(dir), name), Size: int64(len(text)), Mode: 0o644, ModTime: at}
		if name == program {
			header.Mode = 0o755
		}
		if err := archive.WriteHeader(header); err != nil {
			return err
		}
		_, err = archive.Write(text)
		return err
	})
	return errors.Join(err, archive.Close(), zipped.Close())
}
