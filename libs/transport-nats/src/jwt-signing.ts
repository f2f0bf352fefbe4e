import { nkeys } from "nats";

export type NkeyKind = "Operator" | "Account" | "User";

interface KeyPair {
  getPublicKey(): string;
  getSeed(): Uint8Array;
  sign(data: Uint8Array): Uint8Array;
}

/** The types of the nkey functions, which the `nats` package doesn't declare. */
type Nkeys = Record<`create${NkeyKind}`, () => KeyPair> & { fromSeed(seed: Uint8Array): KeyPair };

/** The claims of a JWT of NATS, without its issuer. */
export interface NatsClaims {
  readonly name: string;
  /** The public key that the JWT describes. */
  readonly sub: string;
  /** The time of issue, in seconds since 1970. */
  readonly iat?: number;
  /** The claims that are specific to NATS, such as permissions. */
  readonly nats: object;
}

export function newNkeySeed(kind: NkeyKind): string {
  return Buffer.from((nkeys as Nkeys)[`create${kind}`]().getSeed()).toString();
}

/** @throws {Error} The seed is invalid. */
export function publicKeyOfSeed(seed: string): string {
  return (nkeys as Nkeys).fromSeed(Buffer.from(seed)).getPublicKey();
}

/** Signs a JWT for a broker in operator mode. Equal claims give an equal JWT. */
export function signNatsJwt(issuerSeed: string, claims: NatsClaims): string {
  const issuer = (nkeys as Nkeys).fromSeed(Buffer.from(issuerSeed));
  const unsignedJwt = [
    { typ: "JWT", alg: "ed25519-nkey" },
    { ...claims, iss: issuer.getPublicKey() },
  ]
    .map((part) => Buffer.from(JSON.stringify(part)).toString("base64url"))
    .join(".");
  return `${unsignedJwt}.${Buffer.from(issuer.sign(Buffer.from(unsignedJwt))).toString("base64url")}`;
}
