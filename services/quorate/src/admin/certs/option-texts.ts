import { resolve, join } from "node:path";
import type { Owner } from "./certificate-folder";

/** The options of a member that use the files in its folder. */
const MEMBER_FILES: readonly (readonly [flag: string, file: string])[] = [
  ["--cert-file", "server.crt"],
  ["--key-file", "server.key"],
  ["--trusted-ca-file", "ca.crt"],
  ["--client-crl-file", "revoked.crl"],
  ["--peer-cert-file", "peer.crt"],
  ["--peer-key-file", "peer.key"],
  ["--peer-trusted-ca-file", "peer-ca.crt"],
];
const CLIENT_FILES: readonly (readonly [flag: string, file: string])[] = [
  ["--cacert", "ca.crt"],
  ["--cert", "client.crt"],
  ["--key", "client.key"],
];

/** Returns the command line that uses an owner's certificates. @param folder The owner's folder. */
export function optionsText({ kind, name }: Pick<Owner, "kind" | "name">, folder: string): string {
  const [command, files] =
    kind === "members" ? [`quorate member --name ${name}`, MEMBER_FILES] : ["etcdctl", CLIENT_FILES];
  const options = files.map(([flag, file]) => `${flag} ${quoted(join(resolve(folder), file))}`);
  // Without it, the name in a certificate is no user.
  if (kind === "members") options.push("--client-cert-auth");
  return `${[command, ...options].join(" \\\n  ")}\n`;
}

/** For the shell. */
function quoted(path: string): string {
  return /^[\w./@:+-]+$/.test(path) ? path : `'${path.replaceAll("'", String.raw`'\''`)}'`;
}
