package main

import (
	"bytes"
	"context"
	"crypto/ed25519"
	"encoding/pem"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"strings"

	"golang.org/x/crypto/ssh"

	"osteon/cmd/osteon/term"
	"osteon/dicomsvc/parse"
	"osteon/dicomsvc/textfile"
)

// Approvers sign with the SSH keys that they have: ssh-keygen asks for the passphrase or the agent, on this machine or on another one. What it
// writes is in OpenSSH's PROTOCOL.sshsig.

// keyFileBytesMax bounds a file with a public key or a signature.
const keyFileBytesMax = 64 << 10

// signFlags say who approves and how that is signed.
type signFlags struct {
	As        string `help:"Name of the approver who signs." placeholder:"NAME"`
	Key       string `help:"Private SSH key to sign with, or its .pub file if an SSH agent holds the key." type:"path" placeholder:"FILE"`
	Signature string `help:"Signature made on another machine. Save the output of osteon erase text to a file, then run: ssh-keygen -Y sign -n osteon -f KEY FILE." type:"path" placeholder:"FILE"`
}

func (f signFlags) check() error {
	if f.As != "" && (f.Key == "") == (f.Signature == "") {
		return fmt.Errorf("%w: --as needs --key or --signature", term.ErrUsage)
	}
	if f.As == "" && f.Key+f.Signature != "" {
		return fmt.Errorf("%w: --key and --signature need --as", term.ErrUsage)
	}
	return nil
}

// sign returns the signature over text.
func (f signFlags) sign(ctx context.Context, text []byte) ([]byte, error) {
	if f.Signature != "" {
		b, err := textfile.ReadFile(f.Signature, keyFileBytesMax)
		if err != nil {
			return nil, fmt.Errorf("%w: --signature: %w", term.ErrUsage, err)
		}
		return parseSignature(b)
	}
	sign := exec.CommandContext(ctx, "ssh-keygen", "-Y", "sign", "-n", "osteon", "-f", f.Key)
	var refusal bytes.Buffer
	sign.Stdin, sign.Stderr = bytes.NewReader(text), &refusal
	b, err := sign.Output()
	if err != nil {
		return nil, fmt.Errorf("sign with %s: ssh-keygen: %w: %s", f.Key, err, strings.TrimSpace(refusal.String()))
	}
	return parseSignature(b)
}

var errSignature = errors.New("the signature is not valid: create it with ssh-keygen -Y sign and an Ed25519 key (ssh-keygen -t ed25519)")

// parseSignature returns the Ed25519 signature in an armoured SSH signature.
func parseSignature(armoured []byte) ([]byte, error) {
	block, _ := pem.Decode(armoured)
	if block == nil || block.Type != "SSH SIGNATURE" || !bytes.HasPrefix(block.Bytes, []byte("SSHSIG\x00\x00\x00\x01")) {
		return nil, fmt.Errorf("%w: signature: %w", term.ErrUsage, errSignature)
	}
	var envelope struct{ PublicKey, Namespace, Reserved, Hash, Signature string }
	var signature ssh.Signature
	if ssh.Unmarshal(block.Bytes[10:], &envelope) != nil || envelope.Hash != "sha512" || ssh.Unmarshal([]byte(envelope.Signature), &signature) != nil ||
		signature.Format != ssh.KeyAlgoED25519 || len(signature.Blob) != ed25519.SignatureSize || len(signature.Rest) > 0 {
		return nil, fmt.Errorf("%w: signature: %w", term.ErrUsage, errSignature)
	}
	return signature.Blob, nil
}

// parsePublicKey returns the Ed25519 key of a public key file of SSH.
func parsePublicKey(line string) ([]byte, error) {
	fields := strings.Fields(line)
	if len(fields) < 2 || fields[0] != ssh.KeyAlgoED25519 {
		return nil, fmt.Errorf("%w: give an Ed25519 public key, such as ~/.ssh/id_ed25519.pub (ssh-keygen -t ed25519)", term.ErrUsage)
	}
	key, _, _, _, err := ssh.ParseAuthorizedKey([]byte(fields[0] + " " + fields[1]))
	if err != nil || key.Type() != ssh.KeyAlgoED25519 {
		return nil, fmt.Errorf("%w: the public key is truncated or damaged", term.ErrUsage)
	}
	return key.(ssh.CryptoPublicKey).CryptoPublicKey().(ed25519.PublicKey), nil
}

// readPublicKey reads a file with one public key. Empty lines and lines that begin with # are skipped.
func readPublicKey(path string) ([]byte, error) {
	text, err := textfile.ReadFile(path, keyFileBytesMax)
	if errors.As(err, new(*textfile.EncodingError)) {
		// The key is ASCII, and the comment after it may have any encoding.
		if raw, rerr := os.ReadFile(path); rerr == nil && bytes.HasPrefix(raw, []byte(ssh.KeyAlgoED25519)) {
			text, err = raw, nil
		}
	}
	if err != nil {
		return nil, fmt.Errorf("%w: %w", term.ErrUsage, err)
	}
	var keys []string
	for line := range strings.Lines(string(text)) {
		if line = parse.Trim(line); line != "" && line[0] != '#' {
			keys = append(keys, line)
		}
	}
	if len(keys) > 1 && strings.HasPrefix(keys[1], "ssh-") {
		return nil, fmt.Errorf("%w: %s holds several keys: give a file with only this approver's key", term.ErrUsage, path)
	}
	return parsePublicKey(strings.Join(keys, "\n"))
}
