import { ROOT, SYSTEM_CALLER, type AuthCommand, type KeyPermission, type User } from "@quorate/auth";
import type { TokenProvider } from "@quorate/tokens";
import type { ActorRef, Clock } from "@quorate/base";
import { decodeMessage, etcdserverpb, HEALTH_IS_ENOUGH, quorate } from "@quorate/protocol";
import { encodeAuthCommand, permissionFromWire, keyRangeFromWire, permissionToWire } from "@quorate/wire";
import type { AuthSnapshot, AuthView } from "../middleware/auth/auth-view";
import { healthToken } from "../middleware/auth/health-token";
import { PASSWORD_BYTES_MAX, type PasswordHasher, dummyHashFor } from "../middleware/auth/password-hasher";
import type { LimitListener } from "../middleware/limits/limit-counters";
import type { LoginAttempts } from "../middleware/limits/login-attempts";
import { type ApiMethod, type CallContext, type ResponseCallback, fail } from "../call/api-method";
import { tooManyRequests, type FailureCode, type RequestFailure } from "../call/request-failure";
import type { WriteCall } from "../call/routed-call";
import type { ApiCalls } from "./api-calls";

export interface AuthApiDependencies {
  readonly calls: ApiCalls;
  readonly clock: Clock;
  readonly wallClock: () => number;
  readonly proposer: ActorRef<WriteCall>;
  /** The gateway's cached copy of the users and roles. */
  readonly view: AuthView;
  readonly tokens: TokenProvider;
  readonly passwords: PasswordHasher;
  /** Returns 32 random bytes in hexadecimal. */
  readonly randomTokenKey: () => string;
  /** Counts failed logins, in order to rate-limit them. */
  readonly attempts: LoginAttempts;
  /** Called when a request is refused because of a limit. */
  readonly limitReached: LimitListener;
}

const BCRYPT_HASH = /^\$2[abxy]\$\d\d\$[./A-Za-z0-9]{53}$/;
/**
 * The permission that is reported for the role root: read and write access to all keys. It is reported even
 * if the role doesn't exist.
 */
const ROOT_PERMISSION: KeyPermission = {
  access: "read-write",
  key: new Uint8Array(0),
  rangeEnd: Uint8Array.of(0),
};

/**
 * The auth changes that can invalidate a caller's login. The response to such a change is delayed until all
 * members have applied it. The reason is that the `Status` call checks logins against whichever member it
 * queries.
 */
const LOGIN_INVALIDATING_ACTIONS: ReadonlySet<AuthCommand["action"]> = new Set([
  "enable",
  "user-delete",
  "user-change-password",
  "set-token-key",
]);

type Decoder<T> = { decode(bytes: Uint8Array): T };

/**
 * Implements etcd's Auth service. Changes go through the Raft log, and the members check whether the caller
 * may make the change.
 */
export class AuthApi {
  constructor(private readonly dependencies: AuthApiDependencies) {}

  readonly enable = this.#writeMethod(etcdserverpb.AuthEnableRequest, () => ({
    action: "enable",
    tokenKey: this.dependencies.randomTokenKey(),
  }));
  readonly disable = this.#writeMethod(etcdserverpb.AuthDisableRequest, () => ({ action: "disable" }));
  readonly userDelete = this.#writeMethod(etcdserverpb.AuthUserDeleteRequest, ({ name }) => ({
    action: "user-delete",
    name,
  }));
  readonly userGrantRole = this.#writeMethod(etcdserverpb.AuthUserGrantRoleRequest, ({ user, role }) => ({
    action: "user-grant-role",
    name: user,
    role,
  }));
  readonly userRevokeRole = this.#writeMethod(etcdserverpb.AuthUserRevokeRoleRequest, ({ name, role }) => ({
    action: "user-revoke-role",
    name,
    role,
  }));
  readonly roleAdd = this.#writeMethod(etcdserverpb.AuthRoleAddRequest, ({ name }) => ({
    action: "role-add",
    name,
  }));
  readonly roleDelete = this.#writeMethod(etcdserverpb.AuthRoleDeleteRequest, ({ role }) => ({
    action: "role-delete",
    name: role,
  }));
  readonly roleGrantPermission = this.#writeMethod(
    etcdserverpb.AuthRoleGrantPermissionRequest,
    ({ name, perm }) => ({
      action: "role-grant-permission",
      name,
      permission: perm ? permissionFromWire(perm) : undefined,
    }),
  );
  readonly roleRevokePermission = this.#writeMethod(
    etcdserverpb.AuthRoleRevokePermissionRequest,
    ({ role, key, rangeEnd }) => ({
      action: "role-revoke-permission",
      name: role,
      range: keyRangeFromWire(key, rangeEnd),
    }),
  );

  /** Adds a user. The gateway hashes the password, so the plain password never reaches the Raft log. */
  readonly userAdd: ApiMethod = (bytes, context, done) =>
    this.dependencies.calls.runChecked(context, done, () => {
      const { AuthUserAddRequest } = etcdserverpb;
      const request = decodeMessage("AuthUserAddRequest", AuthUserAddRequest, bytes);
      const { name, options } = request;
      const noPassword = options?.noPassword ?? false;
      const proposeAddUser = (passwordHash: string): void =>
        this.#propose({ action: "user-add", name, passwordHash, noPassword }, context, done);
      if (noPassword) proposeAddUser("");
      else this.#resolvePasswordHash(request, context, done, proposeAddUser);
    });

  readonly userChangePassword: ApiMethod = (bytes, context, done) =>
    this.dependencies.calls.runChecked(context, done, () => {
      const { AuthUserChangePasswordRequest: requestType } = etcdserverpb;
      const request = decodeMessage("AuthUserChangePasswordRequest", requestType, bytes);
      const { name, password, hashedPassword } = request;
      const proposePasswordChange = (passwordHash: string): void =>
        this.#propose({ action: "user-change-password", name, passwordHash }, context, done);
      // As in etcd, an empty new password means that no password works any more.
      if (password === "" && hashedPassword === "") proposePasswordChange("");
      else this.#resolvePasswordHash(request, context, done, proposePasswordChange);
    });

  readonly replaceTokenKey: ApiMethod = (_bytes, context, done) =>
    this.dependencies.calls.runChecked(context, done, () => {
      const { view: authView, randomTokenKey } = this.dependencies;
      authView.current((authStateOrFailure) => {
        if ("code" in authStateOrFailure) return done({ kind: "failed", failure: authStateOrFailure });
        if (!authStateOrFailure.access.state.isEnabled) return fail(done, "auth-not-enabled");
        this.#propose({ action: "set-token-key", tokenKey: randomTokenKey(), replaces: true }, context, done);
      });
    });

  readonly logOut: ApiMethod = (_bytes, context, done) =>
    this.dependencies.calls.runChecked(context, done, () => {
      const { view: authView, tokens } = this.dependencies;
      authView.currentOrKnown((authStateOrFailure) => {
        if ("code" in authStateOrFailure) return done({ kind: "failed", failure: authStateOrFailure });
        const { state } = authStateOrFailure.access;
        const { token = "" } = context;
        const user = tokens.callerOf(state, token)?.user;
        if (user !== undefined) context.observer?.identified(user);
        const wasTokenRevoked = tokens.revoke?.(state, token) ?? false;
        done({
          kind: "ok",
          bytes: quorate.api.v1.LogOutResponse.encode({ ended: wasTokenRevoked }).finish(),
        });
      });
    });

  readonly authenticate: ApiMethod = (bytes, context, done) =>
    this.dependencies.calls.runChecked(context, done, () => {
      const { name, password } = decodeMessage(
        "AuthenticateRequest",
        etcdserverpb.AuthenticateRequest,
        bytes,
      );
      const { view: authView, passwords, attempts: loginAttempts, limitReached, clock } = this.dependencies;
      const clientHost = hostOf(context);
      const deadline = clock.now() + context.timeoutMs;
      let isAbandoned = false;
      // The rate limit for failed logins is checked on arrival, and again before and after the password
      // comparison. With only the first check, many concurrent login attempts would all pass.
      const rejectIfRateLimited = (): boolean => {
        const waitMs = loginAttempts.waitMs(name, clientHost);
        if (waitMs === 0) return false;
        limitReached("login-attempts");
        done({ kind: "failed", failure: tooManyRequests(waitMs) });
        return true;
      };
      const shouldProceed = (): boolean => {
        if (isAbandoned) return false;
        if (clock.now() < deadline) return !rejectIfRateLimited();
        fail(done, "timeout");
        return false;
      };
      if (rejectIfRateLimited()) return undefined;
      const verifyPassword = (
        authStateOrFailure: AuthSnapshot | RequestFailure,
        isAuthStateCurrent = true,
      ): void => {
        if ("code" in authStateOrFailure) return done({ kind: "failed", failure: authStateOrFailure });
        const { state } = authStateOrFailure.access;
        if (!state.isEnabled) return fail(done, "auth-not-enabled");
        const user = state.users.get(name);
        if (user?.noPassword === true) return fail(done, "no-password-user");
        const hash = user?.passwordHash || dummyHashFor(name, state.users.values());
        const comparison = { client: clientHost, password, hash, requestBytes: bytes.length, shouldProceed };
        const isQueued = passwords.compare(comparison, (isMatch) => {
          if (rejectIfRateLimited()) return;
          if (isMatch && hash === user?.passwordHash) {
            if (isAuthStateCurrent) return this.#issueToken(authStateOrFailure, user, context, done);
            const response = {
              header: authStateOrFailure.header,
              token: healthToken(state, user, this.dependencies.wallClock()),
            };
            return done({ kind: "ok", bytes: etcdserverpb.AuthenticateResponse.encode(response).finish() });
          }
          loginAttempts.recordFailure(name, clientHost);
          fail(done, "authentication-failed");
        });
        if (!isQueued) this.#rejectQueueFull(done);
      };
      if (context.token !== HEALTH_IS_ENOUGH) authView.current(verifyPassword);
      else authView.currentOrKnown(verifyPassword);
      return { abandon: () => void (isAbandoned = true) };
    });

  readonly status = this.#readMethod(
    etcdserverpb.AuthStatusRequest,
    etcdserverpb.AuthStatusResponse,
    (_request, { access: { state } }) => ({ enabled: state.isEnabled, authRevision: state.revision }),
  );
  readonly userGet = this.#readMethod(
    etcdserverpb.AuthUserGetRequest,
    etcdserverpb.AuthUserGetResponse,
    ({ name, withHashedPassword }, { access: { state } }) => {
      const user = state.users.get(name);
      if (user === undefined) return "user-not-found";
      const roles = [...user.roles];
      if (!withHashedPassword || user.noPassword) return { roles };
      return { roles, hashedPassword: Buffer.from(user.passwordHash).toString("base64") };
    },
  );
  readonly userList = this.#readMethod(
    etcdserverpb.AuthUserListRequest,
    etcdserverpb.AuthUserListResponse,
    (_request, { access: { state } }) => ({ users: [...state.users.keys()] }),
  );
  readonly roleGet = this.#readMethod(
    etcdserverpb.AuthRoleGetRequest,
    etcdserverpb.AuthRoleGetResponse,
    ({ role }, { access: { state } }) => {
      const permissions = role === ROOT ? [ROOT_PERMISSION] : state.roles.get(role)?.permissions;
      return permissions === undefined ? "role-not-found" : { perm: permissions.map(permissionToWire) };
    },
  );
  readonly roleList = this.#readMethod(
    etcdserverpb.AuthRoleListRequest,
    etcdserverpb.AuthRoleListResponse,
    (_request, { access: { state } }) => ({ roles: [...state.roles.keys()] }),
  );

  #writeMethod<T>(type: Decoder<T>, toCommand: (request: T) => AuthCommand): ApiMethod {
    return (bytes, context, done) =>
      this.dependencies.calls.runChecked(context, done, () =>
        this.#propose(toCommand(decodeMessage("the request", type, bytes)), context, done),
      );
  }

  #readMethod<Request, Response>(
    type: Decoder<Request>,
    responseType: { encode(response: Response): { finish(): Uint8Array } },
    toFields: (request: Request, snapshot: AuthSnapshot) => Omit<Response, "header"> | FailureCode,
  ): ApiMethod {
    return (bytes, context, done) =>
      this.dependencies.calls.runChecked(context, done, () => {
        const request = decodeMessage("the request", type, bytes);
        this.dependencies.view.current((authStateOrFailure) => {
          if ("code" in authStateOrFailure) return done({ kind: "failed", failure: authStateOrFailure });
          const responseFields = toFields(request, authStateOrFailure);
          if (typeof responseFields === "string") return fail(done, responseFields);
          const response = { ...responseFields, header: authStateOrFailure.header } as Response;
          done({ kind: "ok", bytes: responseType.encode(response).finish() });
        });
      });
  }

  /**
   * Issues an auth token. If the cluster has no key for signing tokens yet, a key is first set through the
   * Raft log. A restored cluster has no such key: its members must start with identical states, so they can't
   * each generate a random key.
   */
  #issueToken(
    { access, header }: AuthSnapshot,
    user: User,
    context: CallContext,
    done: ResponseCallback,
  ): void {
    const { view: authView, tokens, randomTokenKey } = this.dependencies;
    if (access.state.tokenKey !== "") {
      // Detects a login from the web UI: it comes over HTTP, with the special token `HEALTH_IS_ENOUGH`. Such
      // a login gets a session token, which must stay invalid after a logout even if all gateways restart.
      const isSession = context.token === HEALTH_IS_ENOUGH && context.client?.protocol === "http";
      const tokenOrFailureCode = tokens.issue(access.state, user, { isSession });
      if (typeof tokenOrFailureCode === "string") return fail(done, tokenOrFailureCode);
      return done({
        kind: "ok",
        bytes: etcdserverpb.AuthenticateResponse.encode({ header, ...tokenOrFailureCode }).finish(),
      });
    }
    const command = { action: "set-token-key", tokenKey: randomTokenKey(), replaces: false } as const;
    this.#propose(command, { ...context, caller: SYSTEM_CALLER }, (outcome) => {
      if (outcome.kind === "failed") return done(outcome);
      authView.current((authStateOrFailure) => {
        if ("code" in authStateOrFailure) return done({ kind: "failed", failure: authStateOrFailure });
        const { isEnabled, users } = authStateOrFailure.access.state;
        if (!isEnabled) return fail(done, "auth-not-enabled");
        // The password may have changed meanwhile.
        if (users.get(user.name)?.since !== user.since) return fail(done, "authentication-failed");
        this.#issueToken(authStateOrFailure, user, context, done);
      });
    });
  }

  /** Proposes a change of users or roles. The change is made even if its caller has disconnected. */
  #propose(command: AuthCommand, context: CallContext, done: ResponseCallback): void {
    const { calls, proposer, view: authView } = this.dependencies;
    calls.send(proposer, "auth", encodeAuthCommand(command), context, (outcome) => {
      if (outcome.kind === "failed") return done(outcome);
      const bytes = new Uint8Array(outcome.bytes);
      // Refreshes the gateway's cached auth state before responding, so that the caller's next request sees
      // the change.
      authView.current(() => {
        const respond = (): void => done({ kind: "ok", bytes });
        if (LOGIN_INVALIDATING_ACTIONS.has(command.action)) authView.whenAllApplied(respond);
        else respond();
      });
    });
  }

  /**
   * Passes the bcrypt hash of a request's password to `onHash`. As in etcd, `hashedPassword` is used only if
   * `password` is empty.
   */
  #resolvePasswordHash(
    { password, hashedPassword }: { readonly password: string; readonly hashedPassword: string },
    context: CallContext,
    done: ResponseCallback,
    onHash: (hash: string) => void,
  ): void {
    if (password === "" && hashedPassword !== "") {
      const hash = Buffer.from(hashedPassword, "base64").toString("latin1");
      return BCRYPT_HASH.test(hash)
        ? onHash(hash)
        : fail(done, "malformed", "hashedPassword is no hash of bcrypt in base64");
    }
    if (Buffer.byteLength(password) > PASSWORD_BYTES_MAX)
      return fail(done, "internal", "bcrypt: password length exceeds 72 bytes");
    const isQueued = this.dependencies.passwords.hash(hostOf(context), password, (hash) => {
      if (hash === undefined) fail(done, "internal", "the password could not be hashed");
      else onHash(hash);
    });
    if (!isQueued) this.#rejectQueueFull(done);
  }

  #rejectQueueFull(done: ResponseCallback): void {
    this.dependencies.limitReached("waiting-passwords");
    fail(done, "too-many-requests");
  }
}

/**
 * Returns the client's address without the port, as a key for rate limits. All NATS clients share one key,
 * because a NATS client could use a new inbox for each login attempt.
 */
function hostOf({ client }: CallContext): string {
  return client === undefined || client.protocol === "nats" ? "nats" : client.address.replace(/:\d+$/, "");
}
