import { DER, DerError, DerReader } from "./der-reader";

/** The serial numbers of revoked certificates, from one list (CRL) or several. */
export interface Revocations {
  /** The serial numbers in hexadecimal, as in Node's `X509Certificate.serialNumber`. */
  readonly serials: ReadonlySet<string>;
  /** The same numbers, by the name of the CA that has revoked them: its DER in hexadecimal. */
  readonly serialsByIssuer: ReadonlyMap<string, ReadonlySet<string>>;
  /** When the CA has to have published the next list. `undefined` if no list names a time. */
  readonly nextUpdate: Date | undefined;
}

/** The file holds no valid list. */
export class RevocationListError extends Error {
  override readonly name = "RevocationListError";
  readonly code = "revocation-list";
}

const PEM = /-----BEGIN X509 CRL-----([^-]*)-----END X509 CRL-----/g;

const { integer: INTEGER, utcTime: UTC_TIME, generalizedTime: GENERALIZED_TIME, sequence: SEQUENCE } = DER;

/**
 * Reads a CRL (RFC 5280) in DER, or any number of them in PEM. Signatures are not checked, as in etcd.
 *
 * General ASN.1 libraries need seconds for the large lists of some CAs, so this reads only what is compared.
 *
 * @throws {RevocationListError}
 */
export function readRevocations(file: Uint8Array): Revocations {
  const text = Buffer.from(file.buffer, file.byteOffset, file.byteLength).toString("latin1");
  const blocks = Array.from(text.matchAll(PEM), ([, base64]) => Buffer.from(base64!, "base64"));
  if (blocks.length !== text.split("-----BEGIN X509 CRL-----").length - 1)
    throw new RevocationListError("the list of revoked certificates is incomplete");
  const serialsByIssuer = new Map<string, Set<string>>();
  let nextUpdate: Date | undefined;
  try {
    for (const list of blocks.length > 0 ? blocks : [file]) {
      const next = readList(list, serialsByIssuer);
      if (next !== undefined && (nextUpdate === undefined || next < nextUpdate)) nextUpdate = next;
    }
  } catch (error) {
    throw error instanceof DerError ? invalidListError() : error;
  }
  const lists = [...serialsByIssuer.values()];
  const serials = lists.length === 1 ? lists[0]! : new Set(lists.flatMap((list) => [...list]));
  return { serials, serialsByIssuer, nextUpdate };
}

/**
 * Adds the serial numbers of a CRL in DER to `serialsByIssuer`.
 *
 * @returns The CRL's `nextUpdate`.
 */
function readList(der: Uint8Array, serialsByIssuer: Map<string, Set<string>>): Date | undefined {
  const list = new DerReader(der).enter(SEQUENCE).enter(SEQUENCE);
  if (list.nextTag === INTEGER) list.read(INTEGER); // version
  list.read(SEQUENCE); // signature algorithm
  const issuer = list.readHex(SEQUENCE);
  const serials = serialsByIssuer.getOrInsert(issuer, new Set());
  list.read(list.nextTag === UTC_TIME ? UTC_TIME : GENERALIZED_TIME); // thisUpdate
  const nextUpdate =
    list.nextTag === UTC_TIME || list.nextTag === GENERALIZED_TIME
      ? readTime(list.nextTag, list.read(list.nextTag))
      : undefined;
  if (list.nextTag !== SEQUENCE) return nextUpdate; // nothing is revoked
  const revoked = list.enter(SEQUENCE);
  while (revoked.nextTag !== undefined) serials.add(formatSerial(revoked.enter(SEQUENCE).read(INTEGER)));
  return nextUpdate;
}

function invalidListError(): RevocationListError {
  return new RevocationListError("this is no list of revoked certificates (CRL) in PEM or DER");
}

function formatSerial(integer: Uint8Array): string {
  const hex = integer.toHex().toUpperCase();
  if (integer.length === 0) throw invalidListError();
  // Some CAs sign certificates with negative numbers, although RFC 5280 forbids it.
  if (integer[0]! >= 0x80) {
    const size = integer.length * 8;
    return `-${evenHex(-BigInt.asIntN(size, BigInt(`0x${hex}`)))}`;
  }
  return hex.replace(/^(?:00)+(?=..)/, "").replace(/^00$/, "0");
}

function evenHex(value: bigint): string {
  const hex = value.toString(16).toUpperCase();
  return hex.length % 2 === 0 ? hex : `0${hex}`;
}

/** UTCTime has two digits for the year: 50 to 99 are in the 20th century. */
function readTime(tag: number, content: Uint8Array): Date {
  const text = Buffer.from(content).toString("latin1");
  const full = tag === GENERALIZED_TIME ? text : `${Number(text.slice(0, 2)) < 50 ? "20" : "19"}${text}`;
  const [, year, month, day, hour, minute, second] =
    /^(\d{4})(\d\d)(\d\d)(\d\d)(\d\d)(\d\d)Z$/.exec(full) ?? [];
  const time = new Date(`${year}-${month}-${day}T${hour}:${minute}:${second}Z`);
  if (Number.isNaN(time.getTime())) throw invalidListError();
  return time;
}
