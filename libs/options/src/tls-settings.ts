import { isEncryptedUrl, withoutZone } from "./listen-url";
import { integer, listOf, matching, oneOf, onOrOff, text } from "./schemas";
import { selfSignedCertificate, selfSignedFiles, type TlsOptions } from "@quorate/tls";
import { listSetFlags, type OptionsOf } from "./define-options";

/**
 * Maps the IANA names of all TLS 1.2 cipher suites that etcd accepts to OpenSSL's names. The suites that map
 * to `undefined` are so weak that OpenSSL doesn't have them.
 */
const TLS12_SUITES: ReadonlyMap<string, string | undefined> = new Map([
  ["TLS_ECDHE_ECDSA_WITH_AES_128_GCM_SHA256", "ECDHE-ECDSA-AES128-GCM-SHA256"],
  ["TLS_ECDHE_ECDSA_WITH_AES_256_GCM_SHA384", "ECDHE-ECDSA-AES256-GCM-SHA384"],
  ["TLS_ECDHE_ECDSA_WITH_CHACHA20_POLY1305_SHA256", "ECDHE-ECDSA-CHACHA20-POLY1305"],
  ["TLS_ECDHE_ECDSA_WITH_CHACHA20_POLY1305", "ECDHE-ECDSA-CHACHA20-POLY1305"],
  ["TLS_ECDHE_RSA_WITH_AES_128_GCM_SHA256", "ECDHE-RSA-AES128-GCM-SHA256"],
  ["TLS_ECDHE_RSA_WITH_AES_256_GCM_SHA384", "ECDHE-RSA-AES256-GCM-SHA384"],
  ["TLS_ECDHE_RSA_WITH_CHACHA20_POLY1305_SHA256", "ECDHE-RSA-CHACHA20-POLY1305"],
  ["TLS_ECDHE_RSA_WITH_CHACHA20_POLY1305", "ECDHE-RSA-CHACHA20-POLY1305"],
  ["TLS_ECDHE_ECDSA_WITH_AES_128_CBC_SHA256", "ECDHE-ECDSA-AES128-SHA256"],
  ["TLS_ECDHE_ECDSA_WITH_AES_128_CBC_SHA", "ECDHE-ECDSA-AES128-SHA"],
  ["TLS_ECDHE_ECDSA_WITH_AES_256_CBC_SHA", "ECDHE-ECDSA-AES256-SHA"],
  ["TLS_ECDHE_RSA_WITH_AES_128_CBC_SHA256", "ECDHE-RSA-AES128-SHA256"],
  ["TLS_ECDHE_RSA_WITH_AES_128_CBC_SHA", "ECDHE-RSA-AES128-SHA"],
  ["TLS_ECDHE_RSA_WITH_AES_256_CBC_SHA", "ECDHE-RSA-AES256-SHA"],
  ["TLS_RSA_WITH_AES_128_GCM_SHA256", "AES128-GCM-SHA256"],
  ["TLS_RSA_WITH_AES_256_GCM_SHA384", "AES256-GCM-SHA384"],
  ["TLS_RSA_WITH_AES_128_CBC_SHA256", "AES128-SHA256"],
  ["TLS_RSA_WITH_AES_128_CBC_SHA", "AES128-SHA"],
  ["TLS_RSA_WITH_AES_256_CBC_SHA", "AES256-SHA"],
  ["TLS_ECDHE_RSA_WITH_3DES_EDE_CBC_SHA", undefined],
  ["TLS_RSA_WITH_3DES_EDE_CBC_SHA", undefined],
  ["TLS_ECDHE_ECDSA_WITH_RC4_128_SHA", undefined],
  ["TLS_ECDHE_RSA_WITH_RC4_128_SHA", undefined],
  ["TLS_RSA_WITH_RC4_128_SHA", undefined],
]);
/** All suites of TLS 1.3. They are safe, and always offered, as in etcd. */
const TLS13_SUITES = ["TLS_AES_256_GCM_SHA384", "TLS_CHACHA20_POLY1305_SHA256", "TLS_AES_128_GCM_SHA256"];

const NODE_TLS_VERSIONS = { "TLS1.2": "TLSv1.2", "TLS1.3": "TLSv1.3" } as const;

/** The TLS options, with etcd's names. A service spreads them into its own definitions. */
export const TLS_SETTINGS = {
  certFile: {
    schema: text().optional(),
    description:
      "PEM file with the server certificate for https:// addresses. A replaced file is used for new connections, without a restart",
  },
  keyFile: { schema: text().optional(), description: "PEM file with the private key of --cert-file" },
  trustedCaFile: {
    schema: text().optional(),
    description:
      "PEM file with the CA that signs client certificates. If this file is given, every client needs a certificate (mTLS)",
  },
  clientCertAuth: {
    schema: onOrOff(),
    description:
      "Require client certificates (mTLS), and use a certificate's common name as the user. Without --trusted-ca-file, certificates are checked against the system's CAs",
    default: false,
  },
  clientCrlFile: {
    schema: text().optional(),
    description: "File with the revoked client certificates (CRL), in PEM or DER",
  },
  clientCertAllowedHostname: {
    schema: listOf(text()).optional(),
    description: "Host names or IP addresses. A client certificate must name at least one of them",
  },
  autoTls: {
    schema: onOrOff(),
    description: "Serve https:// addresses with a self-signed certificate if there is no --cert-file",
    default: false,
  },
  selfSignedCertValidity: {
    schema: integer(1, 100),
    description: "How long a new self-signed certificate is valid",
    unit: "years",
    default: 1,
  },
  cipherSuites: {
    schema: listOf(
      matching(
        new RegExp([...TLS12_SUITES.keys(), ...TLS13_SUITES].join("|")),
        "the IANA name of a cipher suite",
      ),
    ).optional(),
    description: "Cipher suites for TLS 1.2, by their IANA names",
  },
  tlsMinVersion: {
    schema: oneOf("TLS1.2", "TLS1.3"),
    description: "Oldest TLS version that is accepted",
    default: "TLS1.2",
  },
  tlsMaxVersion: {
    schema: oneOf("TLS1.2", "TLS1.3"),
    description: "Newest TLS version that is accepted",
    default: "TLS1.3",
  },
} as const;

/**
 * The TLS options of a server that has only health probes and metrics. It doesn't generate self-signed
 * certificates.
 */
export const PROBE_TLS_SETTINGS = (({ autoTls: _, selfSignedCertValidity: __, ...otherSettings }) =>
  otherSettings)(TLS_SETTINGS);

/** The values of {@link TLS_SETTINGS}. */
export type TlsSettings = Partial<TlsValues> &
  Pick<TlsValues, "clientCertAuth" | "tlsMinVersion" | "tlsMaxVersion">;
type TlsValues = OptionsOf<typeof TLS_SETTINGS>;

/**
 * The additional settings that {@link toTlsOptions} needs to generate a self-signed certificate for
 * `--auto-tls`.
 */
export interface AutoTlsSettings {
  /**
   * The directory that stores the self-signed certificate across restarts. Without this directory, each start
   * generates a new certificate.
   */
  readonly autoTlsDirectory?: string | undefined;
  /** The URLs whose hosts the certificate names. */
  readonly listenClientUrls?: readonly string[];
  readonly listenClientHttpUrls?: readonly string[] | undefined;
  readonly advertiseClientUrls?: readonly string[];
}

/**
 * Returns an error message for each invalid combination of TLS settings. As in etcd, the certificate files
 * are ignored if no URL uses TLS.
 */
export function checkTlsSettings(settings: TlsSettings, urls: readonly string[]): string[] {
  const { certFile, keyFile, autoTls } = settings;
  const problems: string[] = [];
  if (urls.some(isEncryptedUrl)) {
    if ((certFile === undefined) !== (keyFile === undefined))
      problems.push("--cert-file and --key-file need each other");
    else if (certFile === undefined && autoTls === undefined)
      problems.push("an https:// address needs --cert-file and --key-file");
    else if (certFile === undefined && !autoTls)
      problems.push("an https:// or tls:// address needs --cert-file and --key-file, or --auto-tls");
  }
  const clientCertFlagsText = listSetFlags(settings, ["clientCrlFile", "clientCertAllowedHostname"]);
  if (
    urls.some(isEncryptedUrl) &&
    clientCertFlagsText !== "" &&
    !settings.clientCertAuth &&
    !settings.trustedCaFile
  )
    problems.push(
      `${clientCertFlagsText} would have no effect: clients are not asked for a certificate. Give --trusted-ca-file, or leave these flags out`,
    );
  if (NODE_TLS_VERSIONS[settings.tlsMinVersion] > NODE_TLS_VERSIONS[settings.tlsMaxVersion])
    problems.push("--tls-min-version is above --tls-max-version");
  return problems;
}

/**
 * Returns an error message if the settings restrict clients by their certificates, although none of `urls`
 * uses TLS.
 */
export function checkClientCertificates(settings: TlsSettings, urls: readonly string[]): string[] {
  const clientCertFlagsText = listSetFlags(settings, [
    "trustedCaFile",
    "clientCertAuth",
    "clientCrlFile",
    "clientCertAllowedHostname",
  ]);
  if (clientCertFlagsText === "" || urls.some(isEncryptedUrl)) return [];
  return [
    `${clientCertFlagsText} would have no effect: no client URL has TLS. Use https:// in --listen-client-urls, or leave these flags out`,
  ];
}

/**
 * Returns a warning for each TLS setting that has no effect, or a different effect than its name suggests.
 */
export function tlsWarnings(settings: TlsSettings): string[] {
  const { certFile, trustedCaFile, clientCertAuth } = settings;
  const warnings: string[] = [];
  if (settings.autoTls === true && certFile !== undefined)
    warnings.push("--auto-tls has no effect, because there is a --cert-file");
  const weakSuites =
    settings.cipherSuites?.filter((name) => TLS12_SUITES.has(name) && TLS12_SUITES.get(name) === undefined) ??
    [];
  if (weakSuites.length > 0)
    warnings.push(`--cipher-suites: ${weakSuites.join(", ")} can't be offered, as too weak`);
  if (clientCertAuth && trustedCaFile === undefined)
    warnings.push("--client-cert-auth without --trusted-ca-file accepts the CAs that the system trusts");
  return warnings;
}

/**
 * Converts TLS settings to the options of a listener. Returns `undefined` if there is no certificate.
 *
 * @throws {TlsFilesError} The certificate of `--auto-tls` can't be stored.
 */
export function toTlsOptions(settings: TlsSettings & AutoTlsSettings): TlsOptions | undefined {
  const { trustedCaFile, clientCertAuth, clientCrlFile, clientCertAllowedHostname, cipherSuites } = settings;
  const certificate = resolveCertificate(settings);
  if (certificate === undefined) return undefined;
  const opensslSuiteNames = cipherSuites?.flatMap((name) => TLS12_SUITES.get(name) ?? []);
  return {
    pair: certificate.pair,
    files: {
      ...certificate.files,
      ...(trustedCaFile !== undefined && { trustedCa: trustedCaFile }),
      ...(clientCrlFile !== undefined && { crl: clientCrlFile }),
    },
    clientCertificates: clientCertAuth || trustedCaFile !== undefined,
    ...(clientCertAllowedHostname !== undefined && {
      allowedNames: { hostnames: clientCertAllowedHostname },
    }),
    minVersion: NODE_TLS_VERSIONS[settings.tlsMinVersion],
    maxVersion: NODE_TLS_VERSIONS[settings.tlsMaxVersion],
    ciphers: opensslSuiteNames && [...TLS13_SUITES, ...opensslSuiteNames].join(":"),
  };
}

function resolveCertificate(settings: TlsSettings & AutoTlsSettings): Partial<TlsOptions> | undefined {
  const { certFile: cert, keyFile: key, autoTls, autoTlsDirectory, selfSignedCertValidity } = settings;
  if (cert !== undefined && key !== undefined) return { files: { cert, key } };
  if (autoTls !== true) return undefined;
  const urls = [
    ...(settings.listenClientUrls ?? []),
    ...(settings.listenClientHttpUrls ?? []),
    ...(settings.advertiseClientUrls ?? []),
  ];
  const hosts = urls
    .filter((url) => /^(?:https?|tls):/.test(url))
    .map((url) => new URL(withoutZone(url)).hostname.replace(/^\[|\]$/g, ""));
  const certificateRequest = { hosts, years: selfSignedCertValidity ?? 1 };
  return autoTlsDirectory === undefined
    ? { pair: selfSignedCertificate(certificateRequest) }
    : { files: selfSignedFiles(autoTlsDirectory, certificateRequest) };
}
