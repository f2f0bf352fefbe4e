import { readFileSync } from "node:fs";
import { join } from "node:path";
import { credentials, type ChannelCredentials } from "@grpc/grpc-js";

// Each function takes a folder with the files of `writeCertificates`.

/** Returns the flags with which a member of Quorate or etcd demands certificates from clients and peers, as under kubeadm. */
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
  const at = (name: string): string => join(certificates, name);
  return { trustedCaFile: at("ca.crt"), certFile: at("client.crt"), keyFile: at("client.key") };
}

export function clientFiles(certificates: string): Record<"ca" | "key" | "cert", Buffer> {
  const { trustedCaFile, certFile, keyFile } = clientPaths(certificates);
  return { ca: readFileSync(trustedCaFile), key: readFileSync(keyFile), cert: readFileSync(certFile) };
}

/** Without a folder, the client uses no TLS. */
export function clientTls(certificates: string | undefined): ChannelCredentials {
  if (certificates === undefined) return credentials.createInsecure();
  const { ca, key, cert } = clientFiles(certificates);
  return credentials.createSsl(ca, key, cert);
}
