import type { X509Certificate } from "node:crypto";
import { DER, DerReader } from "./der-reader";

/**
 * The fields of a certificate that Node's `X509Certificate` doesn't expose. Names and object identifiers are
 * given as their DER encoding in hexadecimal.
 */
export interface CertificateFields {
  readonly issuer: string;
  readonly signatureAlgorithm: string;
  /**
   * True for an X.509 version 1 certificate. Such a certificate has no extensions, so it can't declare itself
   * a CA.
   */
  readonly isVersion1: boolean;
  readonly extensions: ReadonlyMap<string, { readonly isCritical: boolean; readonly value: Uint8Array }>;
}

const VERSION_TAG = 0xa0;
const EXTENSIONS_TAG = 0xa3;

/**
 * Parses the DER of a certificate for the fields that Node doesn't expose.
 *
 * @throws {DerError}
 */
export function parseCertificateFields({ raw }: X509Certificate): CertificateFields {
  const fields = new DerReader(raw).enter(DER.sequence).enter(DER.sequence);
  const isVersion1 = fields.nextTag !== VERSION_TAG;
  if (!isVersion1) fields.read(VERSION_TAG);
  fields.read(DER.integer); // serial number
  const signatureAlgorithm = fields.enter(DER.sequence).readHex(DER.objectId);
  const issuer = fields.readHex(DER.sequence);
  while (fields.nextTag !== undefined && fields.nextTag !== EXTENSIONS_TAG) fields.read(fields.nextTag);
  const extensions = new Map<string, { readonly isCritical: boolean; readonly value: Uint8Array }>();
  const extensionList =
    fields.nextTag === undefined ? undefined : fields.enter(EXTENSIONS_TAG).enter(DER.sequence);
  while (extensionList?.nextTag !== undefined) {
    const extension = extensionList.enter(DER.sequence);
    const id = extension.readHex(DER.objectId);
    const isCritical = extension.nextTag === DER.boolean && extension.read(DER.boolean)[0] !== 0;
    extensions.set(id, { isCritical, value: extension.read(DER.octetString) });
  }
  return { issuer, signatureAlgorithm, isVersion1, extensions };
}
