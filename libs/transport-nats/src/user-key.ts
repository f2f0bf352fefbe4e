import { createPrivateKey, createPublicKey, randomBytes, sign, type KeyObject } from "node:crypto";

/** The type byte of a user's nkey. It makes the public key start with U in base32. */
const USER_PREFIX = 20 << 3;
/** The type byte of a seed. Together with `USER_PREFIX`, it makes the seed start with SU in base32. */
const SEED_PREFIX = 18 << 3;
/** The bytes before the 32 bytes of an Ed25519 key in PKCS #8 (RFC 8410). */
const PKCS8_PREFIX = Buffer.from("302e020100300506032b657004220420", "hex");
const BASE32_ALPHABET = "ABCDEFGHIJKLMNOPQRSTUVWXYZ234567";
/** The size of a decoded seed: 2 bytes of prefix, 32 of private key, and 2 of checksum. */
const SEED_BYTES = 36;

/**
 * A broker user's credential: an nkey, which is an encoded Ed25519 key. This class signs with Node's crypto
 * module. The nkeys package signs in plain JavaScript, which blocks the process for 100 ms or more on each
 * connection.
 */
export class UserKey {
  /** Identifies the user to the broker. */
  readonly publicKey: string;
  readonly #privateKey: KeyObject;

  private constructor(rawPrivateKey: Uint8Array) {
    this.#privateKey = createPrivateKey({
      key: Buffer.concat([PKCS8_PREFIX, rawPrivateKey]),
      format: "der",
      type: "pkcs8",
    });
    const publicKeyDer = createPublicKey(this.#privateKey).export({ format: "der", type: "spki" });
    this.publicKey = encodeNkey([USER_PREFIX], publicKeyDer.subarray(-32));
  }

  /** @returns `undefined` if `seed` isn't a valid seed of a user. */
  static ofSeed(seed: string): UserKey | undefined {
    const bytes = fromBase32(seed);
    if (
      bytes?.length !== SEED_BYTES ||
      bytes[0] !== (SEED_PREFIX | (USER_PREFIX >> 5)) ||
      bytes[1] !== (USER_PREFIX & 31) << 3
    )
      return undefined;
    const prefixAndKey = bytes.subarray(0, -2);
    return bytes.readUInt16LE(SEED_BYTES - 2) === crc16(prefixAndKey)
      ? new UserKey(prefixAndKey.subarray(2))
      : undefined;
  }

  /** Creates the secret of a new user. */
  static newSeed(): string {
    return encodeNkey([SEED_PREFIX | (USER_PREFIX >> 5), (USER_PREFIX & 31) << 3], randomBytes(32));
  }

  /** Signs the nonce that the broker sends at login. */
  sign(nonce: string): string {
    return sign(undefined, Buffer.from(nonce), this.#privateKey).toString("base64url");
  }
}

function encodeNkey(prefix: readonly number[], rawKey: Uint8Array): string {
  const prefixAndKey = Buffer.from([...prefix, ...rawKey]);
  const checksum = crc16(prefixAndKey);
  return toBase32(Buffer.from([...prefixAndKey, checksum & 0xff, checksum >> 8]));
}

/** CRC-16 with the polynomial 0x1021 and initial value 0 ("XMODEM"). */
function crc16(bytes: Uint8Array): number {
  let crc = 0;
  for (const byte of bytes) {
    crc ^= byte << 8;
    for (let bit = 0; bit < 8; bit += 1) crc = ((crc << 1) ^ (crc & 0x8000 ? 0x1021 : 0)) & 0xffff;
  }
  return crc;
}

function toBase32(bytes: Uint8Array): string {
  const bits = Array.from(bytes, (byte) => byte.toString(2).padStart(8, "0")).join("");
  return bits.replaceAll(/.{1,5}/g, (fiveBits) => BASE32_ALPHABET[parseInt(fiveBits.padEnd(5, "0"), 2)]!);
}

function fromBase32(text: string): Buffer | undefined {
  if (!/^[A-Z2-7]*$/.test(text)) return undefined;
  const bits = Array.from(text, (letter) =>
    BASE32_ALPHABET.indexOf(letter).toString(2).padStart(5, "0"),
  ).join("");
  return Buffer.from((bits.match(/.{8}/g) ?? []).map((eightBits) => parseInt(eightBits, 2)));
}
