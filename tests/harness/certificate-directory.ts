import { readFileSync } from "node:fs";
import { join } from "node:path";
import { credentials, type ChannelCredentials } from "@grpc/grpc-js";
import { grpcTls } from "./grpc-tls";

// Each function takes a directory with the files of `writeCertificates`.

/**
 * Returns the flags with which a member of Quorate or etcd demands certificates from clients and peers, as
 * under kubeadm.
 */
export function memberTlsFlags(certificates: string): string[] {
  const flags = (prefix: string, name: string): string[] => [
    `--${prefix}cert-file=${join(certificates, `${name}.crt`)}`,
    `--${prefix}key-file=${join(certificates, `${name}.key`)}`,
    `--${prefix}trusted-ca-file=${join(certificates, "ca.crt")}`,
    `--${prefix}client-cert-auth`,
  ];
  return [...flags("", "server"), ...flags("peer-", "peer")];
}

export function clientPaths(certificates: string): Record<"trustedCaFile" | "certFile" | "keyFile", string> {
  const pathOf = (name: string): string => join(certificates, name);
  return { trustedCaFile: pathOf("ca.crt"), certFile: pathOf("client.crt"), keyFile: pathOf("client.key") };
}

/** Returns the flags with which a command reaches members. Without a directory, it uses no TLS. */
export function clientFlags(addresses: readonly string[], certificates: string | undefined): string[] {
  if (certificates === undefined) return [`--endpoints=${addresses.join()}`];
  const { trustedCaFile, certFile, keyFile } = clientPaths(certificates);
  const urls = addresses.map((address) => `https://${address}`);
  return [
    `--endpoints=${urls.join()}`,
    `--cacert=${trustedCaFile}`,
    `--cert=${certFile}`,
    `--key=${keyFile}`,
  ];
}

export function clientFiles(certificates: string): Record<"ca" | "key" | "cert", Buffer> {
  const { trustedCaFile, certFile, keyFile } = clientPaths(certificates);
  return { ca: readFileSync(trustedCaFile), key: readFileSync(keyFile), cert: readFileSync(certFile) };
}

/**
 * Returns the option `tls` of the package `nats`. Without `host`, the package looks for "localhost" in the
 * certificate.
 */
export function natsTls(certificates: string): Record<"caFile" | "certFile" | "keyFile" | "host", string> {
  const { trustedCaFile, ...keyPair } = clientPaths(certificates);
  return { ...keyPair, caFile: trustedCaFile, host: "127.0.0.1" };
}

/** Returns the gRPC credentials of a client. Without a directory, the client uses no TLS. */
export function clientTls(certificates: string | undefined): ChannelCredentials {
  if (certificates === undefined) return credentials.createInsecure();
  return grpcTls(clientFiles(certificates));
}
