import {
  AccessControl,
  authVersionOf,
  decodeAuth,
  NO_AUTH,
  WatchRights,
  type AccessErrorCode,
} from "@quorate/auth";
import { equalBytes } from "@quorate/base";
import type { KeyRange } from "@quorate/mvcc";
import { authenticateCaller, type TokenProvider } from "@quorate/tokens";
import type { StreamFlow } from "@quorate/watch";
import type { FeedPosition } from "@quorate/wire";
import { GrpcCode } from "@quorate/grpc";
import {
  FAILURES,
  type FailureName,
  callerFromReplySubject,
  flowOfSender,
  type AuthStamp,
} from "@quorate/protocol";

/** The sender of a watch that no gateway has checked. */
export interface Application {
  /** The token of its last message. */
  readonly token: string | undefined;
  /** The name that it gives itself. */
  readonly service?: string | undefined;
}

/** A node's response to a query for the users and roles. */
export interface UsersResponse {
  readonly users: Uint8Array;
  /** True if the node had applied everything that the cluster had acknowledged. */
  readonly isCurrent: boolean;
}

/** The error that an application gets for a refused watch. */
export interface Refusal {
  /** A code of gRPC. */
  readonly code: number;
  readonly text: string;
  readonly name: FailureName;
  /** The fields of the failure as JSON, if it has any. */
  readonly details?: string;
}

export const TOO_MANY_STREAMS: Refusal = {
  code: GrpcCode.UNAVAILABLE,
  name: "too-many-streams",
  text: "too many watches: ask again in a moment",
};

const UNKNOWN_USERS: Refusal = {
  code: GrpcCode.UNAVAILABLE,
  name: "no-fanout",
  text: "authentication is on, and the leader does not tell the users: ask again, or watch over gRPC or HTTP",
};

/**
 * The users and roles as a fan-out knows them. It begins with those of a new cluster, and nodes report when
 * they have newer ones.
 */
export class WatchPermissions {
  readonly #rights = new WeakMap<Application, WatchRights>();
  #encodedState: Uint8Array | undefined;
  #access = new AccessControl(NO_AUTH);
  #isEnabledAtNode = false;
  /** The version in the last message of the followed node. */
  #versionAtNode = 0;
  #needsConfirmation = false;

  constructor(private readonly tokens: TokenProvider) {}

  /** Whether applications need a token. The followed node may lag behind the leader, so both count. */
  get isAuthRequired(): boolean {
    return this.#isEnabledAtNode || this.#access.state.isEnabled;
  }

  /** True if the followed node has newer users and roles. Its events must wait for them. */
  get areOutdated(): boolean {
    return this.#versionAtNode > authVersionOf(this.#access.state);
  }

  /** True if a linearizable read should confirm that the known users and roles are still right. */
  get needConfirmation(): boolean {
    return this.#needsConfirmation;
  }

  get hasUsers(): boolean {
    return this.isAuthRequired || this.#access.state.users.size > 0;
  }

  /** The version of the users and roles that gateways must know before they pass on events. */
  get stamp(): AuthStamp {
    return { authVersion: authVersionOf(this.#access.state) };
  }

  /** Called with each message of the followed node that may have events. */
  recordNodeVersion({ authVersion }: AuthStamp): void {
    this.#versionAtNode = authVersion;
  }

  /** Called with each position of the followed node. */
  onPosition({ isAuthEnabled, authVersion }: FeedPosition): void {
    this.#isEnabledAtNode = isAuthEnabled;
    this.#versionAtNode = authVersion;
    // A node with an older version lags, or was restored from a backup.
    this.#needsConfirmation = authVersion < authVersionOf(this.#access.state);
  }

  /** Updates the users and roles from a node's response, and returns whether they have changed. */
  update({ users, isCurrent }: UsersResponse): boolean {
    this.#needsConfirmation = false;
    if (this.#encodedState !== undefined && equalBytes(users, this.#encodedState)) return false;
    const state = decodeAuth(users);
    if (!isCurrent && authVersionOf(state) < authVersionOf(this.#access.state)) return false;
    this.#encodedState = users;
    this.#access = new AccessControl(state);
    return true;
  }

  /** Returns why the application may not begin to watch all of these ranges. */
  checkNewWatch(application: Application, ranges: readonly KeyRange[]): Refusal | undefined {
    if (this.#isEnabledAtNode && this.#encodedState === undefined) return UNKNOWN_USERS;
    return toRefusal(this.#rightsOf(application).checkNewWatch(this.#access, ranges));
  }

  /** Returns why the application may no longer watch all of these ranges. */
  checkOpenWatch(application: Application, ranges: readonly KeyRange[]): Refusal | undefined {
    return toRefusal(this.#rightsOf(application).checkOpenWatch(this.#access, ranges));
  }

  /**
   * Returns the fair-queue flow of an application.
   *
   * @param reply The reply subject of the application's request.
   */
  flowOf({ token, service }: Application, reply: string): StreamFlow {
    const { tokens } = this;
    const caller =
      this.#access.state.isEnabled && authenticateCaller({ access: this.#access, tokens }, token);
    return flowOfSender({
      caller: typeof caller === "object" ? caller : undefined,
      address: callerFromReplySubject(reply),
      service,
    });
  }

  userOf(application: Application): string | undefined {
    return this.#rightsOf(application).currentUser(this.#access);
  }

  #rightsOf(application: Application): WatchRights {
    const { token } = application;
    return this.#rights.getOrInsertComputed(
      application,
      () => new WatchRights((access) => authenticateCaller({ access, tokens: this.tokens }, token)),
    );
  }
}

function toRefusal(error: AccessErrorCode | undefined): Refusal | undefined {
  if (error === undefined) return undefined;
  const [code, text] = FAILURES[error];
  return { code, text, name: error };
}
