import { createHash, hkdfSync } from "node:crypto";
import { stat } from "node:fs/promises";
import { decodeTextFile, detectFileKind, messageOf } from "@quorate/base";
import { FileTooLargeError, readSmallFileAsync } from "@quorate/files";
import { KeyFileError } from "./errors";

const KEY_BYTES = 32;
/** The maximum size of a key file. It is enough for about a thousand keys in hexadecimal. */
const KEY_FILE_BYTES_MAX = 64 * 1024;
const HEX_KEY = /^[0-9a-f]{64}$/i;
/** The permission bits of the group and of other users. */
const GROUP_AND_OTHER_BITS = 0o077;
/**
 * The permission bits that a key file must not have if root owns it. The file's group may read it, because
 * Kubernetes mounts secrets that way for non-root users.
 */
const FORBIDDEN_BITS_IF_ROOT_OWNS = 0o037;

/**
 * The encryption key of backups: 32 bytes in a file that isn't stored with the backups. It also carries the
 * former keys from before a rotation.
 */
export class BackupKey {
  readonly #bytes: Uint8Array;
  /**
   * The key id, which is a prefix of the key's SHA-256 hash. The id identifies the key without revealing it.
   */
  readonly id: string;

  /**
   * @param bytes Exactly 32 bytes.
   * @param formerKeys Keys that are used only to decrypt.
   */
  constructor(
    bytes: Uint8Array,
    private readonly formerKeys: readonly BackupKey[] = [],
  ) {
    if (bytes.length !== KEY_BYTES) throw new RangeError(`a key has ${KEY_BYTES} bytes`);
    this.#bytes = bytes;
    this.id = createHash("sha256").update("quorate backup key").update(bytes).digest("hex").slice(0, 16);
  }

  /**
   * Reads 32 raw bytes, or lines of 64 hexadecimal digits: first the key for new backups, then former keys.
   * `#` begins a comment.
   *
   * @throws {KeyFileError} The file is missing, holds something else, or can be read by other users.
   */
  static async fromFile(path: string): Promise<BackupKey> {
    let content: Buffer;
    try {
      const stats = await stat(path);
      if (stats.isDirectory()) throw new KeyFileError(path, "it is a directory: name the file in it");
      const { mode, uid } = stats;
      if (!isPrivateFileMode(mode, { owner: uid, user: process.geteuid?.() ?? uid }))
        throw new KeyFileError(path, `others may read it (mode ${(mode & 0o777).toString(8)}): chmod 600 it`);
      content = await readSmallFileAsync(path, KEY_FILE_BYTES_MAX);
    } catch (error) {
      if (error instanceof KeyFileError) throw error;
      if (error instanceof FileTooLargeError) throw new KeyFileError(path, "it is too large to be a key");
      throw new KeyFileError(path, messageOf(error), error);
    }
    return BackupKey.fromContent(content, path);
  }

  /**
   * Parses the content of a key file.
   *
   * @param path Only for error messages.
   * @throws {KeyFileError} The content is not a key.
   */
  static fromContent(content: Buffer, path: string): BackupKey {
    if (content.length === KEY_BYTES) return new BackupKey(content);
    const lines = decodeTextFile(content)
      .split("\n")
      .map((line) => line.replace(/#.*/, "").trim());
    const [currentKeyBytes, ...formerKeyBytes] = lines
      .filter((line) => HEX_KEY.test(line))
      .map((line) => Buffer.from(line, "hex"));
    if (currentKeyBytes === undefined) {
      const fileKind = detectFileKind(content);
      const startOfComplaint = fileKind === undefined ? "holds" : `is ${fileKind}, and holds`;
      throw new KeyFileError(
        path,
        `it ${startOfComplaint} neither 32 bytes nor a line of 64 hexadecimal digits: openssl rand -hex 32 makes one`,
      );
    }
    // Malformed lines are errors. If a mistyped new key in the first line were skipped, new backups would
    // still be encrypted with the old key.
    const badLineIndex = lines.findIndex((line) => line !== "" && !HEX_KEY.test(line));
    if (badLineIndex >= 0)
      throw new KeyFileError(
        path,
        `its line ${badLineIndex + 1} is neither a key of 64 hexadecimal digits nor a comment that begins with #`,
      );
    return new BackupKey(
      currentKeyBytes,
      formerKeyBytes.map((bytes) => new BackupKey(bytes)),
    );
  }

  /** The id of the current key, followed by the ids of the former keys. */
  get ids(): string[] {
    return [this, ...this.formerKeys].map(({ id }) => id);
  }

  /** Returns the key with this id, which may be the current key or a former key. */
  findById(id: string): BackupKey | undefined {
    return [this, ...this.formerKeys].find((key) => key.id === id);
  }

  /** Derives a subkey for one purpose with HKDF. The backup key can't be computed from the subkey. */
  derive(purpose: string, salt: Uint8Array = new Uint8Array(0)): Uint8Array {
    return new Uint8Array(hkdfSync("sha256", this.#bytes, salt, `quorate backup ${purpose}`, KEY_BYTES));
  }
}

/** True if only `user` and root can read a file with this mode. */
export function isPrivateFileMode(
  mode: number,
  { owner, user }: { readonly owner: number; readonly user: number },
): boolean {
  return (mode & (owner === 0 && user !== 0 ? FORBIDDEN_BITS_IF_ROOT_OWNS : GROUP_AND_OTHER_BITS)) === 0;
}
