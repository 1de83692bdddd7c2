// Reads and writes Ed25519 keys as OpenSSH does (RFC 8709, and PROTOCOL.key of OpenSSH). The
// browser's own cryptography makes the keys.

const keyType = "ssh-ed25519";
const keyBytes = 32;
const blockBytes = 8;

/** @type {(text: string) => number[]} */
const utf8 = (text) => [...new TextEncoder().encode(text)];
/** @type {(n: number) => number[]} */
const uint32 = (n) => [24, 16, 8, 0].map((shift) => (n >>> shift) & 0xff);
/** @type {(...parts: number[][]) => number[]} puts its length before each part */
const strings = (...parts) => parts.flatMap((part) => [...uint32(part.length), ...part]);
/** @type {(bytes: number[]) => string} */
const toBase64 = (bytes) => btoa(String.fromCharCode(...bytes));
/** @type {(text?: string) => number[]} takes the alphabet for URLs too */
const fromBase64 = (text = "") => [...atob(text.replaceAll("-", "+").replaceAll("_", "/"))].map((c) => c.charCodeAt(0));

/**
 * @param {Iterable<number>} bytes
 * @returns {string}
 */
export function hex(bytes) {
  return Array.from(bytes, (byte) => byte.toString(16).padStart(2, "0")).join("");
}

/**
 * Reads one public key, as OpenSSH or PuTTY saves it. It throws an error that says what is wrong.
 * @param {string} text
 * @returns {number[]}
 */
export function parsePublicKey(text) {
  if (/PRIVATE KEY|Private-Lines/.test(text)) {
    throw new Error("This is a private key. It was not sent. Paste the file whose name ends in .pub.");
  }
  // PuTTY breaks the key into lines (RFC 4716).
  const whole = text.includes("BEGIN SSH2") ? text.replace(/(AAAA\S+)\s+(?!-)/, "$1") : text;
  const found = whole.match(/\bAAAA[A-Za-z0-9+/]{20,}/g) ?? [];
  if (found.length > 1) throw new Error("These are several keys. Paste only this approver's key.");
  const encoded = found[0] ?? "";
  const key = encoded.length % 4 === 0 ? fromBase64(encoded).slice(-keyBytes) : [];
  if (toBase64(strings(utf8(keyType), key)) !== encoded) {
    throw new Error(`This is not a whole Ed25519 public key. Paste a line that begins with ${keyType}, or create a key.`);
  }
  return key;
}

/**
 * @param {string} comment
 * @returns {Promise<{publicLine: string, privateFile: string}>} the private key has no passphrase
 */
export async function newKeyPair(comment) {
  let made;
  try {
    const pair = /** @type {CryptoKeyPair} */ (await crypto.subtle.generateKey("Ed25519", true, ["sign", "verify"]));
    made = await crypto.subtle.exportKey("jwk", pair.privateKey);
  } catch (cause) {
    throw new Error("This browser cannot create the key. Use a current browser over HTTPS, or paste a key.", { cause });
  }
  const [seed, key] = [fromBase64(made.d), fromBase64(made.x)];
  const publicPart = strings(utf8(keyType), key);
  const check = [...crypto.getRandomValues(new Uint8Array(4))];
  const privatePart = [...check, ...check, ...publicPart, ...strings([...seed, ...key], utf8(comment))];
  for (let pad = 1; privatePart.length % blockBytes !== 0; pad++) privatePart.push(pad);
  const unencrypted = strings(utf8("none"), utf8("none"), []);
  const file = [...utf8("openssh-key-v1\0"), ...unencrypted, ...uint32(1), ...strings(publicPart, privatePart)];
  const label = "OPENSSH PRIVATE KEY";
  return {
    publicLine: `${keyType} ${toBase64(publicPart)} ${comment}`,
    privateFile: `-----BEGIN ${label}-----\n${toBase64(file).replace(/.{1,70}/g, "$&\n")}-----END ${label}-----\n`,
  };
}
