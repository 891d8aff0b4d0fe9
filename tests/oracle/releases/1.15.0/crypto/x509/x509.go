// Package x509 lets Talos's library 1.15.0 compile with siderolabs/crypto v0.6.5, because v0.7.1 is not available.
//
// The older release cannot choose an ECDSA curve or read an ML-DSA key. So the keys that this build generates are
// not those of Talos, and no test may compare their types.
package x509

import (
	"crypto/elliptic"

	older "talos-stacks.test/older-crypto/x509"
)

const DefaultCertificateValidityDuration = older.DefaultCertificateValidityDuration

type (
	Certificate                 = older.Certificate
	CertificateAuthority        = older.CertificateAuthority
	Fingerprint                 = older.Fingerprint
	Option                      = older.Option
	PEMEncodedCertificate       = older.PEMEncodedCertificate
	PEMEncodedCertificateAndKey = older.PEMEncodedCertificateAndKey
	PEMEncodedKey               = older.PEMEncodedKey
)

var (
	Bits                                         = older.Bits
	CommonName                                   = older.CommonName
	ECDSA                                        = older.ECDSA
	ExtKeyUsage                                  = older.ExtKeyUsage
	KeyUsage                                     = older.KeyUsage
	MatchSPKIFingerprints                        = older.MatchSPKIFingerprints
	NewCertificateAndKeyFromFiles                = older.NewCertificateAndKeyFromFiles
	NewCertificateAndKeyFromKeyPair              = older.NewCertificateAndKeyFromKeyPair
	NewCertificateAuthorityFromCertificateAndKey = older.NewCertificateAuthorityFromCertificateAndKey
	NewKeyPair                                   = older.NewKeyPair
	NewRSAKey                                    = older.NewRSAKey
	NewSelfSignedCertificateAuthority            = older.NewSelfSignedCertificateAuthority
	NotAfter                                     = older.NotAfter
	NotBefore                                    = older.NotBefore
	Organization                                 = older.Organization
	ParseFingerprint                             = older.ParseFingerprint
	RSA                                          = older.RSA
	SignatureAlgorithm                           = older.SignatureAlgorithm
)

// ECDSACurve selects ECDSA, always on P-256.
func ECDSACurve(elliptic.Curve) Option { return older.ECDSA(true) }

// NewECDSAKey generates a key, always on P-256.
func NewECDSAKey(...Option) (*older.ECDSAKey, error) { return older.NewECDSAKey() }
