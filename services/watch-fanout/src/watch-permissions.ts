import {
  AccessControl,
  authVersionOf,
  decodeAuth,
  INITIAL_AUTH_STATE,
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

/**
 * An application that requests a watch directly over NATS. No gateway has checked its permissions, so the
 * fan-out does.
 */
export interface Application {
  /** The authentication token in the application's most recent message. */
  readonly token: string | undefined;
  /** The service name that the application reports for itself. */
  readonly service?: string | undefined;
}

/** A node's response to a query for the users and roles. */
export interface UsersResponse {
  /** The encoded users and roles. */
  readonly users: Uint8Array;
  /**
   * True if the responding node had applied every write that the cluster had acknowledged, so the users and
   * roles are up to date.
   */
  readonly isCurrent: boolean;
}

/** The error that an application gets for a refused watch. */
export interface Refusal {
  /** The gRPC status code. */
  readonly code: number;
  readonly text: string;
  readonly name: FailureName;
  /** Structured details of the failure as JSON, if there are any. */
  readonly details?: string;
}

export const TOO_MANY_STREAMS: Refusal = {
  code: GrpcCode.UNAVAILABLE,
  name: "too-many-streams",
  text: "too many watches: ask again in a moment",
};

const USERS_UNKNOWN_REFUSAL: Refusal = {
  code: GrpcCode.UNAVAILABLE,
  name: "no-fanout",
  text: "authentication is on, and the leader does not tell the users: ask again, or watch over gRPC or HTTP",
};

/**
 * The fan-out's copy of the cluster's users and roles, used to check watches. The copy starts out empty, as
 * in a new cluster. Raft-nodes report their version of the users and roles, so the fan-out notices when the
 * copy is outdated.
 */
export class WatchPermissions {
  readonly #rightsByApplication = new WeakMap<Application, WatchRights>();
  #encodedAuthState: Uint8Array | undefined;
  #accessControl = new AccessControl(INITIAL_AUTH_STATE);
  #isAuthEnabledAtNode = false;
  /** The version of the users and roles in the latest message from the raft-node that sends the events. */
  #authVersionAtNode = 0;
  #needsConfirmation = false;

  constructor(private readonly tokens: TokenProvider) {}

  /**
   * Whether applications need a token. The raft-node that sends the events may lag behind the leader, so a
   * token is required if either of them reports that authentication is on.
   */
  get isAuthRequired(): boolean {
    return this.#isAuthEnabledAtNode || this.#accessControl.state.isEnabled;
  }

  /**
   * True if the raft-node that sends the events has newer users and roles than the fan-out. The node's events
   * must then wait until the fan-out has fetched the new version.
   */
  get areOutdated(): boolean {
    return this.#authVersionAtNode > authVersionOf(this.#accessControl.state);
  }

  /** True if a linearizable read should confirm that the known users and roles are still right. */
  get needConfirmation(): boolean {
    return this.#needsConfirmation;
  }

  get hasUsers(): boolean {
    return this.isAuthRequired || this.#accessControl.state.users.size > 0;
  }

  /**
   * The fan-out's version of the users and roles. It is sent with events, and a gateway must know that
   * version before it passes them on.
   */
  get stamp(): AuthStamp {
    return { authVersion: authVersionOf(this.#accessControl.state) };
  }

  /**
   * Records a raft-node's version of the users and roles. Called for each message from the node that may
   * contain events.
   */
  recordNodeVersion({ authVersion }: AuthStamp): void {
    this.#authVersionAtNode = authVersion;
  }

  /**
   * Records whether authentication is on, and the version of the users and roles. The followed raft-node
   * reports both about once a second, together with its revision.
   */
  onPosition({ isAuthEnabled, authVersion }: FeedPosition): void {
    this.#isAuthEnabledAtNode = isAuthEnabled;
    this.#authVersionAtNode = authVersion;
    // A node that reports an older version either lags or was restored from a backup. A linearizable read
    // settles which.
    this.#needsConfirmation = authVersion < authVersionOf(this.#accessControl.state);
  }

  /** Updates the users and roles from a node's response, and returns whether they have changed. */
  update({ users, isCurrent }: UsersResponse): boolean {
    this.#needsConfirmation = false;
    if (this.#encodedAuthState !== undefined && equalBytes(users, this.#encodedAuthState)) return false;
    const state = decodeAuth(users);
    if (!isCurrent && authVersionOf(state) < authVersionOf(this.#accessControl.state)) return false;
    this.#encodedAuthState = users;
    this.#accessControl = new AccessControl(state);
    return true;
  }

  /**
   * Returns the reason why the application may not start watching these ranges, or `undefined` if it may
   * watch them all.
   */
  checkNewWatch(application: Application, ranges: readonly KeyRange[]): Refusal | undefined {
    if (this.#isAuthEnabledAtNode && this.#encodedAuthState === undefined) return USERS_UNKNOWN_REFUSAL;
    return toRefusal(this.#rightsOf(application).checkNewWatch(this.#accessControl, ranges));
  }

  /**
   * Returns the reason why the application may no longer watch these ranges, or `undefined` if it may still
   * watch them all.
   */
  checkOpenWatch(application: Application, ranges: readonly KeyRange[]): Refusal | undefined {
    return toRefusal(this.#rightsOf(application).checkOpenWatch(this.#accessControl, ranges));
  }

  /**
   * Returns the flow (the share of the fair queue) to which an application's watch streams belong.
   *
   * @param reply The reply subject of the application's request.
   */
  flowOf({ token, service }: Application, reply: string): StreamFlow {
    const { tokens } = this;
    const caller =
      this.#accessControl.state.isEnabled &&
      authenticateCaller({ access: this.#accessControl, tokens }, token);
    return flowOfSender({
      caller: typeof caller === "object" ? caller : undefined,
      address: callerFromReplySubject(reply),
      service,
    });
  }

  userOf(application: Application): string | undefined {
    return this.#rightsOf(application).currentUser(this.#accessControl);
  }

  #rightsOf(application: Application): WatchRights {
    const { token } = application;
    return this.#rightsByApplication.getOrInsertComputed(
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
