/** Reads the profiles of the AWS tools with the SDK's own loader. Only those who use S3 wait for it to load. */
import { homedir } from "node:os";
import { join } from "node:path";
import { FileTooLargeError, readSmallFileAsync } from "@quorate/files";
import { BlobStoreError } from "./errors";

/** Far more than thousands of profiles take. */
const AWS_FILE_BYTES_MAX = 8 * 2 ** 20;

export interface ProfileFiles {
  readonly filepath: string;
  readonly configFilepath: string;
}

export type Profile = Readonly<Record<string, string | undefined>>;

let home: ProfileFiles | undefined;

/** Returns the files that count unless variables name others. */
export function homeProfileFiles(): ProfileFiles {
  const folder = join(process.env["HOME"] ?? homedir(), ".aws");
  return home ?? { filepath: join(folder, "credentials"), configFilepath: join(folder, "config") };
}

/** For a process that changes its user, and can't read its home directory afterwards. */
export function useHomeProfileFiles(files: ProfileFiles): void {
  home = files;
}

/** Its `endpoint_url` is that for S3. @returns `undefined` if neither file has the profile. @throws {BlobStoreError} */
export async function readProfile(
  files: ProfileFiles,
  name: string,
  warn: (text: string) => void = () => undefined,
): Promise<Profile | undefined> {
  await refuseLargeFiles([files.filepath, files.configFilepath]);
  const { loadSharedConfigFiles } = await import("@smithy/core/config");
  const { configFile, credentialsFile } = await loadSharedConfigFiles({ ...files, ignoreCache: true });
  if (!(name in configFile) && !(name in credentialsFile)) return undefined;
  const profile = { ...credentialsFile[name], ...configFile[name] };
  const services = profile["services"] && configFile[`services.${profile["services"]}`];
  if (profile["services"] && !services)
    warn(`${files.configFilepath} has no section [services ${profile["services"]}], so it is ignored`);
  const endpoint = services && services["s3.endpoint_url"];
  return { ...profile, ...(endpoint && { endpoint_url: endpoint }) };
}

/** The SDK reads a file of any size into memory. It deals with all other errors itself. @throws {BlobStoreError} */
export async function refuseLargeFiles(paths: readonly string[]): Promise<void> {
  for (const path of paths)
    await readSmallFileAsync(path, AWS_FILE_BYTES_MAX).catch((error: unknown) => {
      if (error instanceof FileTooLargeError) throw new BlobStoreError(path, error.message, error);
    });
}
