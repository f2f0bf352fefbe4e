/** Gives a command the settings with which the agents reach their bucket, also when none of them runs. */
import { locateBlobStore, useS3Files, type S3Files } from "@quorate/backup";
import { adminDirectory, readableMember, type BackupAccess } from "./installation";
import { CommandError } from "../terminal/command-error";

/** With one of these, the operator has said where a bucket without `endpoint=` is. */
const OWN_ENDPOINT = ["AWS_ENDPOINT_URL_S3", "AWS_ENDPOINT_URL", "AWS_PROFILE"];

/**
 * Sets the variables for a target until the result is disposed of.
 *
 * @param known From the agent, a member or the installation that has named the target. Without it, the operator has typed the address.
 * @param installed The targets of `quorate init` on this machine. The settings of one count if it is the same target.
 */
export async function useS3Settings(
  target: string,
  known?: S3Files,
  installed = installedTargets,
): Promise<Disposable> {
  const url = URL.parse(target);
  if (url?.protocol !== "s3:") return await useS3Files(undefined);
  const isOwn = !url.searchParams.has("endpoint") && OWN_ENDPOINT.some((name) => process.env[name]);
  if (known?.variables !== undefined || (known === undefined && isOwn)) return await useS3Files(known);
  for (const one of installed())
    if (await isSameTarget(url, one))
      return await useS3Files(known ? { ...known, variables: one.s3Files?.variables } : one.s3Files);
  return await useS3Files(known);
}

/** Returns the one spelling of a store that agents report. @param known As for {@link useS3Settings}. */
export async function addressOf(target: string, known?: S3Files): Promise<string> {
  using _settings = await useS3Settings(target, known);
  return await located(target);
}

async function isSameTarget(url: URL, { target, s3Files }: BackupAccess): Promise<boolean> {
  if (URL.parse(target)?.host !== url.host) return false;
  using _files = await useS3Files(s3Files);
  const withoutRegion = async (address: string): Promise<string> =>
    (await located(address)).replace(/&region=.*/, "");
  return (await withoutRegion(url.href)) === (await withoutRegion(target));
}

function located(target: string): Promise<string> {
  return locateBlobStore(target).then(
    ({ address }) => address,
    () => target,
  );
}

function installedTargets(): readonly BackupAccess[] {
  const own = readableMember()?.backups ?? [];
  try {
    return [own, adminDirectory(process.env)?.backups ?? []].flat();
  } catch (error) {
    if (error instanceof CommandError) return [own].flat();
    throw error;
  }
}
