import { hexId, type Brand } from "@quorate/base";
import { ClusterNameError } from "../encoding/errors";

/** A cluster's name, checked to be valid as one token of a subject. */
export type ClusterName = Brand<string, "ClusterName">;

/** The services of the public API. Each has its own group of subjects. */
export type ApiService =
  "kv" | "lease" | "watch" | "cluster" | "maintenance" | "auth" | "lock" | "election" | "backup";

/** The NATS queue group of each service. The processes of a service share the requests to that group. */
export const SERVICE_QUEUE = {
  gateway: "kv-gateway",
  fanout: "watch-fanout",
  backup: "backup-agent",
} as const;

/**
 * The names under which the gateway, the watch fan-out and the backup agent register in the NATS service API.
 */
export const SERVICE_NAME = {
  gateway: "quorate-kv-gateway",
  fanout: "quorate-watch",
  backup: "quorate-backup",
} as const;

/**
 * A login request sends this value in place of a token. It tells the gateway that the client accepts a health
 * token if the cluster has no leader. A health token is valid only for reading the members' health.
 */
export const HEALTH_IS_ENOUGH = "health";

/** The default inbox prefix of clients without credentials. */
export const ANONYMOUS_INBOX = "_INBOX";

/**
 * The NATS user for clients without credentials. A broker lets these clients use this user's inbox only if it
 * isolates them from each other. So messages to that inbox never reach the cluster's other brokers.
 */
export const ANONYMOUS_USER = "anonymous";

/**
 * A broker whose `server_name` ends with this suffix declares that its clients can't read each other's
 * messages, or that all its clients are trusted.
 */
export const PRIVATE_BROKER_SUFFIX = "-private";

/**
 * The longest event subject, in characters. By default the broker limits a whole protocol line to 4096 bytes,
 * and closes the connection after a longer one.
 */
export const EVENT_SUBJECT_CHARACTERS_MAX = 2048;

/**
 * Validates a cluster name.
 *
 * @throws {ClusterNameError} `name` is not 1 to 64 characters of A-Z, a-z, 0-9, `_`, `-`.
 */
export function parseClusterName(name: string): ClusterName {
  if (!/^[A-Za-z0-9_-]{1,64}$/.test(name)) throw new ClusterNameError(name);
  return name as ClusterName;
}

/** Builds the subjects of a cluster that applications use. They begin with `quorate.CLUSTER`. */
export class PublicSubjects {
  /** Gateways publish the entries of their audit logs here. */
  readonly auditEntry: string;
  /** The subject for searches of the audit log. Every gateway that keeps an audit log responds. */
  readonly auditSearch: string;
  readonly #subjectPrefix: string;

  constructor(cluster: ClusterName) {
    this.#subjectPrefix = `quorate.${cluster}`;
    this.auditEntry = `${this.#subjectPrefix}.audit.entry`;
    this.auditSearch = `${this.#subjectPrefix}.audit.search`;
  }

  /**
   * Returns the subject on which applications send control messages for their watch streams to the watch
   * fan-out process with the id `fanoutId`.
   */
  watchStream(fanoutId: bigint): string {
    return this.api("watch", `stream.${hexId(fanoutId)}`);
  }

  /** Returns the subject of a public API method, for example for the service `kv` and the method `range`. */
  api(service: ApiService, method: string): string {
    return `${this.#subjectPrefix}.${service}.${method}`;
  }

  /**
   * The subject for changes of `key`, for plain subscribers. The parts of the key between slashes become
   * tokens: `/jobs/7` becomes `….put.%.jobs.7`, and `….put.%.jobs.>` matches all jobs. Letters, digits, `_`
   * and `-` stay. Other bytes become `%` and two hex digits, and an empty part becomes a lone `%`. So two
   * keys never share a subject.
   *
   * @returns `undefined` if the subject would be longer than {@link EVENT_SUBJECT_CHARACTERS_MAX}.
   */
  event(kind: "put" | "delete", key: Uint8Array): string | undefined {
    if (key.length > EVENT_SUBJECT_CHARACTERS_MAX) return undefined; // avoids work for a very long key
    const subject = `${this.#subjectPrefix}.event.${kind}.${keyToSubjectTokens(key)}`;
    return subject.length > EVENT_SUBJECT_CHARACTERS_MAX ? undefined : subject;
  }

  /** Matches the changes of all keys. */
  get anyEvent(): string {
    return `${this.#subjectPrefix}.event.>`;
  }

  /** A backup agent publishes the results of backups here. */
  backupEvent(event: string): string {
    return `${this.#subjectPrefix}.backup.event.${event}`;
  }

  /** The prefix of the inboxes of a gateway, fan-out or application that logs in as `user`. */
  inbox(user: string): string {
    return `${this.#subjectPrefix}.inbox.${user}`;
  }
}

/** The ASCII code of "/". */
const SLASH = 0x2f;

function keyToSubjectTokens(key: Uint8Array): string {
  let tokens = "";
  let partStart = 0;
  for (let index = 0; index <= key.length; index += 1) {
    if (index < key.length && key[index] !== SLASH) {
      tokens += encodedByte(key[index]!);
      continue;
    }
    if (index === partStart) tokens += "%";
    if (index < key.length) tokens += ".";
    partStart = index + 1;
  }
  return tokens;
}

/** The form of each byte value in a subject token: the character itself, or a percent escape. */
const ENCODED_BYTES = Array.from({ length: 256 }, (_, byte) => {
  const character = String.fromCharCode(byte);
  return /[A-Za-z0-9_-]/.test(character) ? character : `%${byte.toString(16).padStart(2, "0")}`;
});

function encodedByte(byte: number): string {
  return ENCODED_BYTES[byte]!;
}
