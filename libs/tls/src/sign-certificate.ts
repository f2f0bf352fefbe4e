import {
  createHash,
  createPrivateKey,
  generateKeyPairSync,
  randomBytes,
  sign,
  X509Certificate,
} from "node:crypto";
import { isIP } from "node:net";
import { AsnConvert, OctetString } from "@peculiar/asn1-schema";
import {
  AlgorithmIdentifier,
  AttributeTypeAndValue,
  AttributeValue,
  AuthorityKeyIdentifier,
  BasicConstraints,
  Certificate,
  CertificateList,
  ExtendedKeyUsage,
  Extension,
  Extensions,
  GeneralName,
  id_ce_authorityKeyIdentifier,
  id_ce_basicConstraints,
  id_ce_extKeyUsage,
  id_ce_keyUsage,
  id_ce_subjectAltName,
  id_ce_subjectKeyIdentifier,
  id_kp_clientAuth,
  id_kp_serverAuth,
  KeyIdentifier,
  KeyUsage,
  KeyUsageFlags,
  Name,
  RelativeDistinguishedName,
  RevokedCertificate,
  SubjectAlternativeName,
  SubjectKeyIdentifier,
  SubjectPublicKeyInfo,
  TBSCertificate,
  TBSCertList,
  Time,
  Validity,
  Version,
} from "@peculiar/asn1-x509";

export interface CertificateRequest {
  /** The common name. etcd uses it as a client's user name. Default: none. */
  readonly commonName?: string;
  /** Host names and IP addresses of the owner. */
  readonly hosts: readonly string[];
  /** The start of the certificate's validity, in milliseconds since 1970. Default: an hour ago. */
  readonly validFrom?: number;
  /** The end of the certificate's validity, in milliseconds since 1970. */
  readonly validUntil: number;
  /** The certificate's purpose. "authority" makes a CA, which signs other certificates. */
  readonly uses: "server" | "client" | "both" | "authority";
}

/** A certificate and its private key, in PEM. */
export interface CertificatePair {
  readonly cert: string;
  readonly key: string;
}

export interface RevocationRequest {
  /**
   * The serial numbers of the certificates to revoke, in hexadecimal, as in Node's
   * `X509Certificate.serialNumber`.
   */
  readonly serials: readonly string[];
  /** When the next list is due, in milliseconds since 1970. */
  readonly nextUpdate: number;
}

/** How far a certificate is backdated, so that clients whose clock is behind accept it too. */
const CLOCK_SKEW_MS = 60 * 60 * 1000;
const ORGANIZATION_OID = "2.5.4.10";
const COMMON_NAME_OID = "2.5.4.3";
const ECDSA_WITH_SHA256 = new AlgorithmIdentifier({ algorithm: "1.2.840.10045.4.3.2" });

/**
 * Generates a key pair and a certificate for it. Called through `issueCertificate`, which loads this module
 * lazily.
 *
 * @param issuer The CA that signs the certificate. If omitted, the certificate is self-signed.
 */
export function signCertificate(request: CertificateRequest, issuer?: CertificatePair): CertificatePair {
  const { publicKey, privateKey } = generateKeyPairSync("ec", {
    namedCurve: "P-256",
    publicKeyEncoding: { type: "spki", format: "der" },
    privateKeyEncoding: { type: "pkcs8", format: "pem" },
  });
  const now = Date.now();
  const subject = subjectName(request);
  const issuerCertificate = issuer && parseTbsCertificate(issuer);
  const tbsCertificate = new TBSCertificate({
    version: Version.v3,
    serialNumber: randomSerialNumber(),
    signature: ECDSA_WITH_SHA256,
    issuer: issuerCertificate?.subject ?? subject,
    subject,
    validity: new Validity({
      notBefore: new Date(request.validFrom ?? Math.min(now, request.validUntil) - CLOCK_SKEW_MS),
      notAfter: new Date(request.validUntil),
    }),
    subjectPublicKeyInfo: AsnConvert.parse(publicKey, SubjectPublicKeyInfo),
    extensions: buildExtensions(request, publicKey, issuerCertificate),
  });
  const certificate = new Certificate({
    tbsCertificate,
    signatureAlgorithm: ECDSA_WITH_SHA256,
    signatureValue: signatureOf(tbsCertificate, issuer?.key ?? privateKey),
  });
  return { cert: toPem("CERTIFICATE", certificate), key: privateKey };
}

/**
 * Creates a certificate revocation list (CRL) in PEM. Called through `issueRevocations`, which loads this
 * module lazily.
 */
export function signRevocations({ serials, nextUpdate }: RevocationRequest, issuer: CertificatePair): string {
  const now = new Date();
  const tbsCertList = new TBSCertList({
    version: Version.v2,
    signature: ECDSA_WITH_SHA256,
    issuer: parseTbsCertificate(issuer).subject,
    thisUpdate: new Time(now),
    nextUpdate: new Time(new Date(nextUpdate)),
    ...(serials.length > 0 && {
      revokedCertificates: serials.map(
        (serial) =>
          new RevokedCertificate({
            userCertificate: toArrayBuffer(toPositiveDerInteger(Buffer.from(serial, "hex"))),
            revocationDate: new Time(now),
          }),
      ),
    }),
  });
  const list = new CertificateList({
    tbsCertList,
    signatureAlgorithm: ECDSA_WITH_SHA256,
    signature: signatureOf(tbsCertList, issuer.key),
  });
  return toPem("X509 CRL", list);
}

function subjectName({ commonName }: CertificateRequest): Name {
  const attributes = [
    [ORGANIZATION_OID, "quorate"] as const,
    ...(commonName ? [[COMMON_NAME_OID, commonName] as const] : []),
  ];
  return new Name(
    attributes.map(
      ([type, utf8String]) =>
        new RelativeDistinguishedName([
          new AttributeTypeAndValue({ type, value: new AttributeValue({ utf8String }) }),
        ]),
    ),
  );
}

/** Returns the "to be signed" (TBS) part of a certificate: all its fields except the signature. */
function parseTbsCertificate({ cert }: CertificatePair): TBSCertificate {
  return AsnConvert.parse(new X509Certificate(cert).raw, Certificate).tbsCertificate;
}

function buildExtensions(
  { hosts, uses }: CertificateRequest,
  publicKey: Uint8Array,
  issuerCertificate: TBSCertificate | undefined,
): Extensions {
  const createExtension = (extnID: string, critical: boolean, value: object): Extension =>
    new Extension({ extnID, critical, extnValue: new OctetString(AsnConvert.serialize(value)) });
  const subjectAltNames = [...new Set(hosts)].map((host) =>
    isIP(host) === 0 ? new GeneralName({ dNSName: host }) : new GeneralName({ iPAddress: host }),
  );
  const isCa = uses === "authority";
  return new Extensions([
    createExtension(id_ce_basicConstraints, true, new BasicConstraints({ cA: isCa })),
    createExtension(
      id_ce_keyUsage,
      true,
      new KeyUsage(
        isCa
          ? KeyUsageFlags.keyCertSign | KeyUsageFlags.cRLSign
          : KeyUsageFlags.digitalSignature | KeyUsageFlags.keyEncipherment,
      ),
    ),
    ...(isCa
      ? []
      : [
          createExtension(
            id_ce_extKeyUsage,
            false,
            new ExtendedKeyUsage([
              ...(uses === "client" ? [] : [id_kp_serverAuth]),
              ...(uses === "server" ? [] : [id_kp_clientAuth]),
            ]),
          ),
        ]),
    createExtension(id_ce_subjectKeyIdentifier, false, new SubjectKeyIdentifier(keyIdOf(publicKey))),
    ...(issuerCertificate === undefined
      ? []
      : [
          createExtension(
            id_ce_authorityKeyIdentifier,
            false,
            new AuthorityKeyIdentifier({
              keyIdentifier: new KeyIdentifier(
                keyIdOf(new Uint8Array(AsnConvert.serialize(issuerCertificate.subjectPublicKeyInfo))),
              ),
            }),
          ),
        ]),
    ...(subjectAltNames.length === 0
      ? []
      : [createExtension(id_ce_subjectAltName, false, new SubjectAlternativeName(subjectAltNames))]),
  ]);
}

/** Returns the key identifier of a DER-encoded public key: the key's SHA-1 hash. */
function keyIdOf(publicKey: Uint8Array): ArrayBuffer {
  return toArrayBuffer(createHash("sha1").update(publicKey).digest());
}

function signatureOf(content: object, key: string): ArrayBuffer {
  return toArrayBuffer(sign("sha256", Buffer.from(AsnConvert.serialize(content)), createPrivateKey(key)));
}

/** Returns a random serial number that is positive and has no leading zero bytes. */
function randomSerialNumber(): ArrayBuffer {
  const bytes = randomBytes(16);
  bytes[0] = (bytes[0]! & 0x3f) | 0x40;
  return toArrayBuffer(bytes);
}

/** Prepends a zero byte if the first bit is 1, which would make the number negative in DER. */
function toPositiveDerInteger(bytes: Buffer): Buffer {
  return (bytes[0] ?? 0) >= 0x80 ? Buffer.concat([Buffer.alloc(1), bytes]) : bytes;
}

function toArrayBuffer(bytes: Uint8Array): ArrayBuffer {
  return Uint8Array.from(bytes).buffer;
}

function toPem(label: string, value: object): string {
  const lines = Buffer.from(AsnConvert.serialize(value))
    .toString("base64")
    .match(/.{1,64}/g)!;
  return `-----BEGIN ${label}-----\n${lines.join("\n")}\n-----END ${label}-----\n`;
}
