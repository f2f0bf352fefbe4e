/**
 * The settings that decide whether backups may be stored unencrypted. Backups hold all data, including
 * Kubernetes Secrets, so they go to S3 without an encryption key only if the operator allows that. An
 * unencrypted backup chain that already exists in the target is continued, because an upgrade must not stop
 * the backups. A directory needs no key, but once its backups are encrypted, a forgotten key must not end
 * that.
 */
import { isRemoteTarget, type BackupCatalog, type BackupKey } from "@quorate/backup";

export interface EncryptionChoice {
  readonly targetAddress: string;
  readonly key: BackupKey | undefined;
  /** The operator has given `--unencrypted`. */
  readonly isUnencrypted?: boolean | undefined;
}

export class EncryptionNeededError extends Error {
  override readonly name = "EncryptionNeededError";
  readonly code = "backup-encryption-needed";
}

/**
 * Returns true if the operator gave neither a key nor `--unencrypted`. The target and its backups then decide
 * whether backups are allowed.
 */
export function isEncryptionUndecided({ key, isUnencrypted }: EncryptionChoice): boolean {
  return key === undefined && isUnencrypted !== true;
}

/**
 * Refuses to write unencrypted backups to a new target in S3, or after an encrypted backup in any target,
 * unless the operator allows that.
 *
 * @param catalog The catalog of the target's backups, which must already be loaded.
 * @throws {EncryptionNeededError}
 */
export function checkEncryption(choice: EncryptionChoice, catalog: Pick<BackupCatalog, "histories">): void {
  if (!isEncryptionUndecided(choice)) return;
  const backups = catalog.histories.flatMap(({ ownBackups }) => ownBackups);
  const newest = backups.toSorted((a, b) => a.createdAt - b.createdAt).at(-1);
  if (newest === undefined && isRemoteTarget(choice.targetAddress))
    throw new EncryptionNeededError(
      "A new target in S3 needs an encryption key. Make one with `(umask 077 && openssl rand -hex 32 > backup.key)`, and give it as --encryption-key-file. To store all data there in clear, give --unencrypted",
    );
  if (newest?.encryption !== undefined)
    throw new EncryptionNeededError(
      "The newest backup in the target is encrypted. Give its key as --encryption-key-file. To go on in clear, give --unencrypted",
    );
}
