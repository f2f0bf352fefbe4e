import { fileURLToPath } from "node:url";
import { DirectoryStore } from "./directory-store";
import type { WitnessStore } from "./witness-store";

/**
 * Opens the store of a witness: a directory or an S3 bucket.
 *
 * @param address An address that `addressProblem` accepts.
 * @param warn Called for each setting that is ignored.
 * @throws The bucket can't be used now.
 */
export async function openWitnessStore(
  address: string,
  warn?: (text: string) => void,
): Promise<WitnessStore> {
  if (address.startsWith("file:")) return new DirectoryStore(fileURLToPath(address));
  // The S3 SDK is imported lazily, so that only deployments with an S3 witness pay its load time.
  const { openS3Store } = await import("./s3-store.js");
  return await openS3Store(new URL(address), warn);
}
