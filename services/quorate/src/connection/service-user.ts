/**
 * Drops root's privileges to the service's user. A member's files and its backup agent name paths: the
 * backups, their key, credentials for S3. The service's user can change those paths, so a command that opened
 * them as root would let that user read or delete root's files.
 *
 * The files that root itself names must stay readable. Each is copied to an unlinked file, which only this
 * process has open. Other processes of that user can't reach it through /proc, because the kernel protects a
 * process that has changed its user.
 */
import {
  accessSync,
  constants,
  fchmodSync,
  fchownSync,
  mkdtempDisposableSync,
  openSync,
  statSync,
  writeSync,
} from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { homeProfileFiles, useHomeProfileFiles } from "@quorate/backup";
import { readSmallFile } from "@quorate/files";
import { becomeUser, type Owner } from "@quorate/member";
import { cacheInstallation } from "./installation";

const FILE_FLAGS = [
  ...["cacert", "cert", "key", "encryptionKeyFile"],
  ...["brokerCredentials", "brokerTrustedCaFile", "brokerCertFile", "brokerKeyFile"],
];
const FILE_VARIABLES = [
  ...["ETCDCTL_CACERT", "ETCDCTL_CERT", "ETCDCTL_KEY", "QUORATE_BROKER_CREDENTIALS"],
  ...["QUORATE_BROKER_TRUSTED_CA_FILE", "QUORATE_BROKER_CERT_FILE", "QUORATE_BROKER_KEY_FILE"],
  ...["AWS_SHARED_CREDENTIALS_FILE", "AWS_CONFIG_FILE", "AWS_CA_BUNDLE", "AWS_WEB_IDENTITY_TOKEN_FILE"],
];

/**
 * If the command runs as root, switches to the user `owner`.
 *
 * @param flags The command's flags. Paths in them that the owner can't read are replaced by readable copies,
 *   and so are those in the environment and in the directory of `admin/env.sh`.
 */
export async function becomeServiceUser(owner: Owner, flags: object = {}): Promise<void> {
  if (process.getuid?.() !== 0 || owner.uid === 0) return;
  const admin = cacheInstallation();
  const profiles = { ...homeProfileFiles() };
  const pathSources: readonly (readonly [object, readonly string[]])[] = [
    [flags, FILE_FLAGS],
    [process.env, FILE_VARIABLES],
    [profiles, Object.keys(profiles)],
    [admin?.login ?? {}, FILE_FLAGS],
    [admin?.backups ?? {}, FILE_FLAGS],
    [admin?.backups.s3Files ?? {}, ["credentialsFile"]],
  ];
  const files = pathSources.flatMap(([holder, names]) =>
    names.flatMap((name) => {
      const path: unknown = Reflect.get(holder, name);
      return typeof path === "string"
        ? [{ holder, name, given: path, copy: copyToUnlinkedFile(path, owner) }]
        : [];
    }),
  );
  await becomeUser(owner);
  for (const { holder, name, given: path, copy } of files)
    if (copy !== undefined && (copy.wasPipe || !isReadable(path))) Reflect.set(holder, name, copy.path);
  useHomeProfileFiles(profiles);
}

/**
 * Copies a file to an unlinked file that the owner can read. In the result, `wasPipe` is true if the original
 * was a pipe, which is empty now.
 *
 * @returns `undefined` if the file can't be read. The code that needs it reports the error.
 */
function copyToUnlinkedFile(
  path: string,
  { uid, gid }: Owner,
): { readonly path: string; readonly wasPipe: boolean } | undefined {
  try {
    const stats = statSync(path);
    const content = readSmallFile(path);
    using directory = mkdtempDisposableSync(join(tmpdir(), "quorate-"));
    const file = openSync(join(directory.path, "copy"), "w+", 0o600);
    writeSync(file, content, 0, content.length, 0);
    fchownSync(file, uid, gid);
    // Keep the mode, so that a world-readable secret is still rejected.
    fchmodSync(file, (stats.mode & 0o777) | 0o400);
    return { path: `/dev/fd/${file}`, wasPipe: !stats.isFile() };
  } catch {
    return undefined;
  }
}

function isReadable(path: string): boolean {
  try {
    accessSync(path, constants.R_OK);
    return true;
  } catch {
    return false;
  }
}
