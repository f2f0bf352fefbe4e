export { commonNameOf, type AllowedNames } from "./certificate-checks";
export {
  parseCertificates,
  TlsFilesError,
  type TlsFlags,
  readCertificates,
  readBlocking,
  type CertificateFiles,
  type Certificates,
} from "./certificate-files";
export { isForHost, isForServer } from "./host-names";
export {
  issueCertificate,
  issueRevocations,
  selfSignedCertificate,
  type CertificatePair,
  type CertificateRequest,
} from "./issue-certificate";
export { readRevocations } from "./revocations";
export { createEtcdSecureContext } from "./secure-context";
export { hasSelfSignedFiles, selfSignedFiles } from "./self-signed-files";
export { TlsDialer, type TlsDialerOptions } from "./tls-dialer";
export { readTlsFiles, type TlsFiles, TlsFileWatch } from "./tls-files";
export { lacksTrustedCa, unmapIpv4, type TlsVerifierDependencies } from "./tls-verifier";
export {
  TlsTermination,
  type TlsDependencies,
  type TlsOptions,
  HANDSHAKE_TIMEOUT_MS,
} from "./tls-termination";
export { trialHandshake } from "./trial-handshake";
