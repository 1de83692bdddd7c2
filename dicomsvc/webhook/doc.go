// Package webhook announces studies to other systems with signed HTTP requests.
//
// [Hosts] is the ring's list of the hosts that webhooks may call. Each host has its own secret.
// [Sink] delivers the webhook items of the send queue, which owns the retries and the audit record.
// Requests are signed as Standard Webhooks (standardwebhooks.com) describes.
//
// The Sink checks the list when a route is saved and again before each request. It follows no
// redirect and keeps no text of an answer. A proxy is asked only for hosts on the list.
package webhook
