// Package authtest makes certificates and Kerberos requests for tests.
package authtest
