import { DER, DerError, DerReader } from "./der-reader";

/** The serial numbers of revoked certificates, from one list (CRL) or several. */
export interface Revocations {
  /** The serial numbers in hexadecimal, as in Node's `X509Certificate.serialNumber`. */
  readonly serials: ReadonlySet<string>;
  /**
   * The revoked serial numbers, grouped by the CA that has revoked them. The key is the CA's name as DER in
   * hexadecimal.
   */
  readonly serialsByIssuer: ReadonlyMap<string, ReadonlySet<string>>;
  /**
   * The time by which the CA must publish the next CRL, as the earliest of the CRLs states it; `undefined` if
   * no CRL states such a time.
   */
  readonly nextUpdate: Date | undefined;
}

/** The file holds no valid certificate revocation list (CRL). */
export class RevocationListError extends Error {
  override readonly name = "RevocationListError";
  readonly code = "revocation-list";
}

const PEM_CRL_BLOCK = /-----BEGIN X509 CRL-----([^-]*)-----END X509 CRL-----/g;

const { integer: INTEGER, utcTime: UTC_TIME, generalizedTime: GENERALIZED_TIME, sequence: SEQUENCE } = DER;

/**
 * Parses one CRL (RFC 5280) in DER, or any number of CRLs in PEM. Signatures are not checked, as in etcd.
 *
 * General ASN.1 libraries need seconds for the large CRLs of some CAs, so this function parses only the
 * fields that it needs.
 *
 * @throws {RevocationListError}
 */
export function readRevocations(file: Uint8Array): Revocations {
  const text = Buffer.from(file.buffer, file.byteOffset, file.byteLength).toString("latin1");
  const blocks = Array.from(text.matchAll(PEM_CRL_BLOCK), ([, base64]) => Buffer.from(base64!, "base64"));
  if (blocks.length !== text.split("-----BEGIN X509 CRL-----").length - 1)
    throw new RevocationListError("the list of revoked certificates is incomplete");
  const serialsByIssuer = new Map<string, Set<string>>();
  let nextUpdate: Date | undefined;
  try {
    for (const list of blocks.length > 0 ? blocks : [file]) {
      const listNextUpdate = readCrl(list, serialsByIssuer);
      if (listNextUpdate !== undefined && (nextUpdate === undefined || listNextUpdate < nextUpdate))
        nextUpdate = listNextUpdate;
    }
  } catch (error) {
    throw error instanceof DerError ? invalidListError() : error;
  }
  const serialSets = [...serialsByIssuer.values()];
  const serials = serialSets.length === 1 ? serialSets[0]! : new Set(serialSets.flatMap((list) => [...list]));
  return { serials, serialsByIssuer, nextUpdate };
}

/**
 * Adds the serial numbers of a CRL in DER to `serialsByIssuer`.
 *
 * @returns The CRL's `nextUpdate`.
 */
function readCrl(der: Uint8Array, serialsByIssuer: Map<string, Set<string>>): Date | undefined {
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
  const revokedEntries = list.enter(SEQUENCE);
  while (revokedEntries.nextTag !== undefined)
    serials.add(formatSerial(revokedEntries.enter(SEQUENCE).read(INTEGER)));
  return nextUpdate;
}

function invalidListError(): RevocationListError {
  return new RevocationListError("this is no list of revoked certificates (CRL) in PEM or DER");
}

function formatSerial(integer: Uint8Array): string {
  const hex = integer.toHex().toUpperCase();
  if (integer.length === 0) throw invalidListError();
  // Some CAs issue certificates with negative serial numbers, although RFC 5280 forbids it.
  if (integer[0]! >= 0x80) {
    const bitCount = integer.length * 8;
    return `-${toEvenLengthHex(-BigInt.asIntN(bitCount, BigInt(`0x${hex}`)))}`;
  }
  return hex.replace(/^(?:00)+(?=..)/, "").replace(/^00$/, "0");
}

function toEvenLengthHex(value: bigint): string {
  const hex = value.toString(16).toUpperCase();
  return hex.length % 2 === 0 ? hex : `0${hex}`;
}

/** Parses an ASN.1 time. UTCTime has only two digits for the year: 50 to 99 mean 1950 to 1999. */
function readTime(tag: number, content: Uint8Array): Date {
  const text = Buffer.from(content).toString("latin1");
  const textWithFullYear =
    tag === GENERALIZED_TIME ? text : `${Number(text.slice(0, 2)) < 50 ? "20" : "19"}${text}`;
  const [, year, month, day, hour, minute, second] =
    /^(\d{4})(\d\d)(\d\d)(\d\d)(\d\d)(\d\d)Z$/.exec(textWithFullYear) ?? [];
  const time = new Date(`${year}-${month}-${day}T${hour}:${minute}:${second}Z`);
  if (Number.isNaN(time.getTime())) throw invalidListError();
  return time;
}
