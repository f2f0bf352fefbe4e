import { BackupKey, KeyFileError } from "@quorate/backup";
import type { Clock } from "@quorate/base";
import { SecretFiles } from "@quorate/credentials";
import type { Logger } from "@quorate/telemetry";

/** Matches a half-written key: 32 hexadecimal digits have the same length as a raw key. */
const HALF_KEY = /^[0-9a-f]{32}$/i;

/**
 * Watches the key file, and passes on the new key when it is replaced. Otherwise backups would go on with a
 * key that may exist only in memory.
 */
export function followKeyFile(
  path: string,
  first: BackupKey,
  use: (key: BackupKey) => void,
  logger: Pick<Logger, "warn">,
  clock?: Clock,
): SecretFiles {
  const onChange = async ([content]: readonly Buffer[]): Promise<void> => {
    const key = BackupKey.fromContent(content!, path);
    if (key.id !== first.id && HALF_KEY.test(content!.toString("latin1")))
      throw new KeyFileError(path, "it holds only 32 of 64 hexadecimal digits");
    await BackupKey.fromFile(path); // refuses a file that others may read
    use(key);
  };
  return new SecretFiles([path], onChange, logger, clock);
}
