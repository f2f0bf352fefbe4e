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
  /** The start of its validity, in milliseconds since 1970. Default: an hour ago. */
  readonly validFrom?: number;
  /** The end of its validity, in milliseconds since 1970. */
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
  /** In hexadecimal, as in Node's `X509Certificate.serialNumber`. */
  readonly serials: readonly string[];
  /** When the next list is due, in milliseconds since 1970. */
  readonly nextUpdate: number;
}

/** How far a certificate is backdated, so that clients whose clock is behind accept it too. */
const CLOCK_SKEW_MS = 60 * 60 * 1000;
const ORGANIZATION = "2.5.4.10";
const COMMON_NAME = "2.5.4.3";
const ECDSA_WITH_SHA256 = new AlgorithmIdentifier({ algorithm: "1.2.840.10045.4.3.2" });

/**
 * Makes a key, and a certificate for it. `issueCertificate` loads this file and calls it.
 *
 * @param issuer The CA. Without it, the certificate signs itself.
 */
export function signCertificate(request: CertificateRequest, issuer?: CertificatePair): CertificatePair {
  const { publicKey, privateKey } = generateKeyPairSync("ec", {
    namedCurve: "P-256",
    publicKeyEncoding: { type: "spki", format: "der" },
    privateKeyEncoding: { type: "pkcs8", format: "pem" },
  });
  const now = Date.now();
  const subject = subjectName(request);
  const authority = issuer && parseTbsCertificate(issuer);
  const tbsCertificate = new TBSCertificate({
    version: Version.v3,
    serialNumber: randomSerialNumber(),
    signature: ECDSA_WITH_SHA256,
    issuer: authority?.subject ?? subject,
    subject,
    validity: new Validity({
      notBefore: new Date(request.validFrom ?? Math.min(now, request.validUntil) - CLOCK_SKEW_MS),
      notAfter: new Date(request.validUntil),
    }),
    subjectPublicKeyInfo: AsnConvert.parse(publicKey, SubjectPublicKeyInfo),
    extensions: buildExtensions(request, publicKey, authority),
  });
  const certificate = new Certificate({
    tbsCertificate,
    signatureAlgorithm: ECDSA_WITH_SHA256,
    signatureValue: signatureOf(tbsCertificate, issuer?.key ?? privateKey),
  });
  return { cert: toPem("CERTIFICATE", certificate), key: privateKey };
}

/** Makes a list of revoked certificates (CRL), in PEM. `issueRevocations` loads this file and calls it. */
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
            userCertificate: toArrayBuffer(positive(Buffer.from(serial, "hex"))),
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
    [ORGANIZATION, "quorate"] as const,
    ...(commonName ? [[COMMON_NAME, commonName] as const] : []),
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

function parseTbsCertificate({ cert }: CertificatePair): TBSCertificate {
  return AsnConvert.parse(new X509Certificate(cert).raw, Certificate).tbsCertificate;
}

function buildExtensions(
  { hosts, uses }: CertificateRequest,
  publicKey: Uint8Array,
  authority: TBSCertificate | undefined,
): Extensions {
  const extension = (extnID: string, critical: boolean, value: object): Extension =>
    new Extension({ extnID, critical, extnValue: new OctetString(AsnConvert.serialize(value)) });
  const names = [...new Set(hosts)].map((host) =>
    isIP(host) === 0 ? new GeneralName({ dNSName: host }) : new GeneralName({ iPAddress: host }),
  );
  const isCa = uses === "authority";
  return new Extensions([
    extension(id_ce_basicConstraints, true, new BasicConstraints({ cA: isCa })),
    extension(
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
          extension(
            id_ce_extKeyUsage,
            false,
            new ExtendedKeyUsage([
              ...(uses === "client" ? [] : [id_kp_serverAuth]),
              ...(uses === "server" ? [] : [id_kp_clientAuth]),
            ]),
          ),
        ]),
    extension(id_ce_subjectKeyIdentifier, false, new SubjectKeyIdentifier(keyIdOf(publicKey))),
    ...(authority === undefined
      ? []
      : [
          extension(
            id_ce_authorityKeyIdentifier,
            false,
            new AuthorityKeyIdentifier({
              keyIdentifier: new KeyIdentifier(
                keyIdOf(new Uint8Array(AsnConvert.serialize(authority.subjectPublicKeyInfo))),
              ),
            }),
          ),
        ]),
    ...(names.length === 0
      ? []
      : [extension(id_ce_subjectAltName, false, new SubjectAlternativeName(names))]),
  ]);
}

/**
 * Returns the key identifier of a public key in DER: its SHA-1 hash.
 *
 * @param publicKey In DER.
 */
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
function positive(bytes: Buffer): Buffer {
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
