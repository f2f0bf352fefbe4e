/**
 * The settings that decide whether backups may be stored unencrypted. Backups hold all data, including
 * Kubernetes Secrets, so they go to S3 without an encryption key only if the operator allows that. An
 * unencrypted backup chain that already exists in the target is continued, because an upgrade must not stop
 * the backups.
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
 * Returns true if the target is S3 and the operator gave neither a key nor `--unencrypted`. Backups are then
 * allowed only if they continue an existing unencrypted backup chain.
 */
export function requiresExistingChain({ targetAddress, key, isUnencrypted }: EncryptionChoice): boolean {
  return isRemoteTarget(targetAddress) && key === undefined && isUnencrypted !== true;
}

/**
 * Refuses to write unencrypted backups to S3, unless the operator allows that or the backups continue an
 * existing unencrypted chain.
 *
 * @param catalog The catalog of the target's backups, which must already be loaded.
 * @throws {EncryptionNeededError}
 */
export function checkEncryption(choice: EncryptionChoice, catalog: Pick<BackupCatalog, "histories">): void {
  if (!requiresExistingChain(choice)) return;
  const backups = catalog.histories.flatMap(({ ownBackups }) => ownBackups);
  const newest = backups.toSorted((a, b) => a.createdAt - b.createdAt).at(-1);
  if (newest === undefined)
    throw new EncryptionNeededError(
      "A new target in S3 needs an encryption key. Make one with `(umask 077 && openssl rand -hex 32 > backup.key)`, and give it as --encryption-key-file. To store all data there in clear, give --unencrypted",
    );
  if (newest.encryption !== undefined)
    throw new EncryptionNeededError(
      "The newest backup in the target is encrypted. Give its key as --encryption-key-file. To go on in clear, give --unencrypted",
    );
}
