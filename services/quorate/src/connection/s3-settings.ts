/** Gives a command the S3 settings that the backup agents use, even when no agent is running. */
import { locateBlobStore, useS3Files, type S3Files } from "@quorate/backup";
import { adminDirectory, readableMember, type BackupAccess } from "./installation";
import { CommandError } from "../terminal/command-error";

/**
 * The AWS variables that can choose the S3 endpoint. If one of them is set, it decides the endpoint of any
 * bucket whose URL has no `endpoint=` parameter.
 */
const ENDPOINT_VARIABLES = ["AWS_ENDPOINT_URL_S3", "AWS_ENDPOINT_URL", "AWS_PROFILE"];

/**
 * Applies the S3 settings for a backup or witness URL, until the result is disposed.
 *
 * @param knownFiles The S3 configuration files of the backup agent, member or installation that the URL came
 *   from. `undefined` if the operator typed the URL.
 * @param listInstalledTargets Returns the backup targets that `quorate init` has set up on this machine. If
 *   one of them equals `target`, its settings are used.
 */
export async function useS3Settings(
  target: string,
  knownFiles?: S3Files,
  listInstalledTargets = installedTargets,
): Promise<Disposable> {
  const url = URL.parse(target);
  if (url?.protocol !== "s3:") return await useS3Files(undefined);
  const isEndpointSetByEnv =
    !url.searchParams.has("endpoint") && ENDPOINT_VARIABLES.some((name) => process.env[name]);
  if (knownFiles?.variables !== undefined || (knownFiles === undefined && isEndpointSetByEnv))
    return await useS3Files(knownFiles);
  for (const installedTarget of listInstalledTargets())
    if (await isSameTarget(url, installedTarget))
      return await useS3Files(
        knownFiles
          ? { ...knownFiles, variables: installedTarget.s3Files?.variables }
          : installedTarget.s3Files,
      );
  return await useS3Files(knownFiles);
}

/**
 * Returns the canonical address of a backup store, as agents report it.
 *
 * @param knownFiles The S3 configuration files of the agent, member or installation that `target` came from.
 *   `undefined` if the operator typed it.
 */
export async function resolveStoreAddress(target: string, knownFiles?: S3Files): Promise<string> {
  // The address depends on the S3 settings. `using` keeps them in effect until this function returns.
  using _s3Settings = await useS3Settings(target, knownFiles);
  return await toCanonicalAddress(target);
}

async function isSameTarget(url: URL, { target, s3Files }: BackupAccess): Promise<boolean> {
  if (URL.parse(target)?.host !== url.host) return false;
  using _s3Settings = await useS3Files(s3Files);
  const withoutRegion = async (address: string): Promise<string> =>
    (await toCanonicalAddress(address)).replace(/&region=.*/, "");
  return (await withoutRegion(url.href)) === (await withoutRegion(target));
}

function toCanonicalAddress(target: string): Promise<string> {
  return locateBlobStore(target).then(
    ({ address }) => address,
    () => target,
  );
}

function installedTargets(): readonly BackupAccess[] {
  const memberBackups = readableMember()?.backups ?? [];
  try {
    return [memberBackups, adminDirectory(process.env)?.backups ?? []].flat();
  } catch (error) {
    if (error instanceof CommandError) return [memberBackups].flat();
    throw error;
  }
}
