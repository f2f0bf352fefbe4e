import { BackupKey, KeyFileError } from "@quorate/backup";
import type { Clock } from "@quorate/base";
import { SecretFiles } from "@quorate/credentials";
import type { Logger } from "@quorate/telemetry";

/**
 * Matches a half-written hexadecimal key. Its 32 digits would otherwise be mistaken for a complete raw key of
 * 32 bytes.
 */
const HALF_WRITTEN_HEX_KEY = /^[0-9a-f]{32}$/i;

/**
 * Watches the encryption key file, and passes on the new key when the file is replaced. Otherwise backups
 * would still be encrypted with the old key, which may then exist only in this process's memory.
 */
export function followKeyFile(
  path: string,
  initialKey: BackupKey,
  useKey: (key: BackupKey) => void,
  logger: Pick<Logger, "warn">,
  clock?: Clock,
): SecretFiles {
  const onChange = async ([content]: readonly Buffer[]): Promise<void> => {
    const key = BackupKey.fromContent(content!, path);
    if (key.id !== initialKey.id && HALF_WRITTEN_HEX_KEY.test(content!.toString("latin1")))
      throw new KeyFileError(path, "it holds only 32 of 64 hexadecimal digits");
    await BackupKey.fromFile(path); // only checks the permissions: throws if other users may read the file
    useKey(key);
  };
  return new SecretFiles([path], onChange, logger, clock);
}
