/**
 * Reads AWS profiles with the SDK's own loader. The loader is imported lazily, so that only processes that
 * use S3 pay for loading it.
 */
import { homedir } from "node:os";
import { join } from "node:path";
import { FileTooLargeError, readSmallFileAsync } from "@quorate/files";
import { BlobStoreError } from "./errors";

/** The size limit of an AWS config file: far more than thousands of profiles need. */
const AWS_FILE_BYTES_MAX = 8 * 2 ** 20;

export interface ProfileFiles {
  /** The path of the AWS credentials file. The field has this name in the SDK. */
  readonly filepath: string;
  readonly configFilepath: string;
}

export type Profile = Readonly<Record<string, string | undefined>>;

let homeFilesOverride: ProfileFiles | undefined;

/** Returns the default profile files, which are used unless environment variables name others. */
export function homeProfileFiles(): ProfileFiles {
  const directory = join(process.env["HOME"] ?? homedir(), ".aws");
  return (
    homeFilesOverride ?? {
      filepath: join(directory, "credentials"),
      configFilepath: join(directory, "config"),
    }
  );
}

/**
 * Overrides the default profile files, for a process that changes its user and then can't read its home
 * directory.
 */
export function useHomeProfileFiles(files: ProfileFiles): void {
  homeFilesOverride = files;
}

/**
 * Reads a profile. Its `endpoint_url` is the endpoint for S3.
 *
 * @returns `undefined` if neither file has the profile.
 * @throws {BlobStoreError}
 */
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
  const servicesSection = profile["services"] && configFile[`services.${profile["services"]}`];
  if (profile["services"] && !servicesSection)
    warn(`${files.configFilepath} has no section [services ${profile["services"]}], so it is ignored`);
  const endpoint = servicesSection && servicesSection["s3.endpoint_url"];
  return { ...profile, ...(endpoint && { endpoint_url: endpoint }) };
}

/**
 * Throws if one of the files is too large, because the SDK reads a file of any size into memory. Other errors
 * are left to the SDK.
 *
 * @throws {BlobStoreError}
 */
export async function refuseLargeFiles(paths: readonly string[]): Promise<void> {
  for (const path of paths)
    await readSmallFileAsync(path, AWS_FILE_BYTES_MAX).catch((error: unknown) => {
      if (error instanceof FileTooLargeError) throw new BlobStoreError(path, error.message, error);
    });
}
