import { generateKeyPairSync, randomBytes, sign, type KeyObject } from "node:crypto";

/** A certificate that may be as odd as a test wants. `quorate certs` makes only regular ones. */
export interface Made {
  readonly pem: string;
  readonly key: KeyObject;
  readonly name: Buffer;
  readonly serial: Buffer;
}

export interface Wish {
  /** Default: a new one. */
  readonly name?: string;
  readonly keys?: { readonly publicKey: KeyObject; readonly privateKey: KeyObject };
  readonly serial?: Buffer;
  /** From and until, in days from now. */
  readonly days?: readonly [number, number];
  readonly hash?: "sha1" | "sha256";
  readonly extensions?: readonly Buffer[];
}

const DAY_MS = 86_400_000;
const SIGNATURES = { sha1: "2a8648ce3d0401", sha256: "2a8648ce3d040302" } as const;
const USAGES = { server: "2b06010505070301", client: "2b06010505070302", any: "551d2500" } as const;

function der(tag: number, ...parts: readonly Buffer[]): Buffer {
  const body = Buffer.concat(parts);
  const { length } = body;
  const size =
    length < 0x80 ? [length] : length < 0x100 ? [0x81, length] : [0x82, length >> 8, length & 0xff];
  return Buffer.concat([Buffer.from([tag, ...size]), body]);
}

const hex = (digits: string): Buffer => Buffer.from(digits, "hex");
const sequence = (...parts: readonly Buffer[]): Buffer => der(0x30, ...parts);
const objectId = (digits: string): Buffer => der(0x06, hex(digits));
const dnsName = (name: string): Buffer => der(0x82, Buffer.from(name));
const TRUE = hex("0101ff");

function time(days: number): Buffer {
  const digits = new Date(Date.now() + days * DAY_MS).toISOString().replace(/\D/g, "");
  return der(0x17, Buffer.from(`${digits.slice(2, 14)}Z`));
}

function extension(id: string, value: Buffer, isCritical = false): Buffer {
  return sequence(objectId(id), ...(isCritical ? [TRUE] : []), der(0x04, value));
}

export const EXTENSIONS = {
  ca: (pathLength?: number) =>
    extension(
      "551d13",
      sequence(TRUE, ...(pathLength === undefined ? [] : [Buffer.from([2, 1, pathLength])])),
      true,
    ),
  /** The name, and the address 127.0.0.1. */
  host: (name: string) => extension("551d11", sequence(dnsName(name), der(0x87, hex("7f000001")))),
  usages: (...usages: readonly (keyof typeof USAGES)[]) =>
    extension("551d25", sequence(...usages.map((usage) => objectId(USAGES[usage])))),
  onlyNames: (domain: string) => extension("551d1e", sequence(der(0xa0, sequence(dnsName(domain)))), true),
  onlyEncipherment: extension("551d0f", hex("03020430"), true),
  onlySignatures: extension("551d0f", hex("03020780"), true),
  netscapeServer: extension("6086480186f8420101", hex("03020640")),
  unknownCritical: extension("2a0304", hex("0500"), true),
};

function signed(content: Buffer, key: KeyObject, hash: keyof typeof SIGNATURES): Buffer {
  return sequence(
    content,
    sequence(objectId(SIGNATURES[hash])),
    der(0x03, hex("00"), sign(hash, content, key)),
  );
}

/** @param issuer It needs an EC key. Default: the certificate signs itself. */
export function makeCertificate(wish: Wish, issuer?: Made): Made {
  const { days = [-1, 90], hash = "sha256", extensions = [] } = wish;
  const { publicKey, privateKey: key } = wish.keys ?? generateKeyPairSync("ec", { namedCurve: "P-256" });
  const commonName = der(0x0c, Buffer.from(wish.name ?? randomBytes(6).toString("hex")));
  const name = sequence(der(0x31, sequence(objectId("550403"), commonName)));
  const serial = wish.serial ?? der(0x02, hex("01"), randomBytes(8));
  const content = sequence(
    ...[hex("a003020102"), serial, sequence(objectId(SIGNATURES[hash])), issuer?.name ?? name],
    ...[sequence(time(days[0]), time(days[1])), name, publicKey.export({ type: "spki", format: "der" })],
    ...(extensions.length > 0 ? [der(0xa3, sequence(...extensions))] : []),
  );
  const lines = signed(content, issuer?.key ?? key, hash)
    .toString("base64")
    .replace(/.{1,64}/g, "$&\n");
  return { pem: `-----BEGIN CERTIFICATE-----\n${lines}-----END CERTIFICATE-----\n`, key, name, serial };
}

/** Returns a list of revoked certificates in DER, which all versions of etcd read. */
export function makeRevocations(revoked: readonly Pick<Made, "serial">[], issuer: Made): Buffer {
  const content = sequence(
    ...[hex("020101"), sequence(objectId(SIGNATURES.sha256)), issuer.name, time(-1), time(90)],
    sequence(...revoked.map(({ serial }) => sequence(serial, time(-1)))),
  );
  return signed(content, issuer.key, "sha256");
}
