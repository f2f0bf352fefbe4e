/**
 * Drops root's privileges, and continues as the OS user of the Quorate service. A member's configuration and
 * its backup agent supply file paths, such as those of the backups, their encryption key and the S3
 * credentials. The service's user can change those paths. So a command that opened them as root would let
 * that user read or delete root's files.
 *
 * Files that root has named in flags or variables must stay readable after the switch. Each such file is
 * copied to an unlinked file, which only this process has open. Other processes of the service's user can't
 * reach the copy through /proc, because the kernel protects a process that has changed its user.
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

/** The command-line flags whose values are file paths. */
const FILE_FLAGS = [
  ...["cacert", "cert", "key", "encryptionKeyFile"],
  ...["brokerCredentials", "brokerTrustedCaFile", "brokerCertFile", "brokerKeyFile"],
];
/** The environment variables whose values are file paths. */
const FILE_VARIABLES = [
  ...["ETCDCTL_CACERT", "ETCDCTL_CERT", "ETCDCTL_KEY", "QUORATE_BROKER_CREDENTIALS"],
  ...["QUORATE_BROKER_TRUSTED_CA_FILE", "QUORATE_BROKER_CERT_FILE", "QUORATE_BROKER_KEY_FILE"],
  ...["AWS_SHARED_CREDENTIALS_FILE", "AWS_CONFIG_FILE", "AWS_CA_BUNDLE", "AWS_WEB_IDENTITY_TOKEN_FILE"],
];

/**
 * If the command runs as root, switches to the OS user `owner`.
 *
 * @param flags The command's flags. A path in the flags that `owner` can't read is replaced by the path of a
 *   readable copy. The same is done for paths in environment variables, and for the paths into the `admin/`
 *   directory that `quorate init` has written.
 */
export async function becomeServiceUser(owner: Owner, flags: object = {}): Promise<void> {
  if (process.getuid?.() !== 0 || owner.uid === 0) return;
  const cachedAdminDirectory = cacheInstallation();
  const awsProfileFiles = { ...homeProfileFiles() };
  /** Each pair is an object, and the names of its properties that may hold a file path. */
  const pathSources: readonly (readonly [object, readonly string[]])[] = [
    [flags, FILE_FLAGS],
    [process.env, FILE_VARIABLES],
    [awsProfileFiles, Object.keys(awsProfileFiles)],
    [cachedAdminDirectory?.login ?? {}, FILE_FLAGS],
    [cachedAdminDirectory?.backups ?? {}, FILE_FLAGS],
    [cachedAdminDirectory?.backups.s3Files ?? {}, ["credentialsFile"]],
  ];
  const copiedFiles = pathSources.flatMap(([pathSource, names]) =>
    names.flatMap((name) => {
      const path: unknown = Reflect.get(pathSource, name);
      return typeof path === "string"
        ? [{ holder: pathSource, name, given: path, copy: copyToUnlinkedFile(path, owner) }]
        : [];
    }),
  );
  await becomeUser(owner);
  for (const { holder, name, given: path, copy } of copiedFiles)
    if (copy !== undefined && (copy.wasPipe || !isReadable(path))) Reflect.set(holder, name, copy.path);
  useHomeProfileFiles(awsProfileFiles);
}

/**
 * Copies a file to an unlinked file that the given OS user can read. In the result, `wasPipe` is true if the
 * original was a pipe, which the copying has drained.
 *
 * @returns `undefined` if the file can't be read. The code that needs the file reports that error later.
 */
function copyToUnlinkedFile(
  path: string,
  { uid, gid }: Owner,
): { readonly path: string; readonly wasPipe: boolean } | undefined {
  try {
    const stats = statSync(path);
    const content = readSmallFile(path);
    using directory = mkdtempDisposableSync(join(tmpdir(), "quorate-"));
    const descriptor = openSync(join(directory.path, "copy"), "w+", 0o600);
    writeSync(descriptor, content, 0, content.length, 0);
    fchownSync(descriptor, uid, gid);
    // Copy the original's permissions, so that later checks still reject a secret that was world-readable.
    fchmodSync(descriptor, (stats.mode & 0o777) | 0o400);
    return { path: `/dev/fd/${descriptor}`, wasPipe: !stats.isFile() };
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
