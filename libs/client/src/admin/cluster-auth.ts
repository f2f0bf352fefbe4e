import { EMPTY_BYTES } from "@quorate/base";
import { authpb, decodeMessage, etcdserverpb, quorate, saturatingNumber } from "@quorate/protocol";
import { describeValue, type Bytes } from "../values/bytes";
import type { PrivacyCheck } from "../connection/broker-privacy";
import { invalidArgument } from "../errors";
import { KeySpace } from "../kv/key-space";
import { toExplicitRange, isUnbounded, toKeyRange, type KeyRange } from "../values/key-range";
import { withJson } from "../json";
import type { CallOptions } from "../calls/pending-call";

export type KeyAccess = "read" | "write" | "readwrite";

/** A role's permission: one kind of access to one key range. */
export interface KeyPermission {
  readonly access: KeyAccess;
  readonly range: KeyRange;
}

export interface AuthStatus {
  /** Whether requests need a user. */
  readonly enabled: boolean;
  /** Grows with each change of users, roles and permissions. */
  readonly revision: number;
}

/**
 * Sends one request to a method of etcd's Auth service. Reads are retried while the cluster is unavailable.
 */
export type SendAuth = <T>(
  method: string,
  request: Uint8Array,
  options: CallOptions,
  isWrite: boolean,
  decode: (payload: Uint8Array) => T,
) => Promise<T>;

interface ProtobufEncoder<Request> {
  encode(request: Request): { finish(): Uint8Array };
}

const { READ, WRITE, READWRITE } = authpb.Permission.Type;
const PERMISSION_TYPES = { read: READ, write: WRITE, readwrite: READWRITE } as const satisfies Record<
  KeyAccess,
  number
>;
const ACCESS_KINDS = Object.keys(PERMISSION_TYPES) as KeyAccess[];
const UNBOUNDED_RANGE_END = new Uint8Array([0]);

/**
 * Manages etcd's RBAC: users, roles, permissions, and whether authentication is enabled. These apply to the
 * whole cluster. In a namespace, the ranges of permissions are relative to the namespace.
 */
export class ClusterAuth {
  readonly #send: SendAuth;
  /**
   * Returns an error if others could read what is sent over this connection, so that passwords must not be
   * sent.
   */
  readonly #findPrivacyError: PrivacyCheck;
  /** The client's namespace, which adds its prefix to keys and removes it again. */
  readonly #keySpace: KeySpace;

  constructor(dependencies: {
    readonly send: SendAuth;
    /** Returns an error if the connection isn't private enough to send passwords. */
    readonly secrecy: PrivacyCheck;
    readonly keys?: KeySpace;
  }) {
    this.#keySpace = dependencies.keys ?? KeySpace.whole;
    this.#send = dependencies.send;
    this.#findPrivacyError = dependencies.secrecy;
  }

  /**
   * Enables authentication, so that every request needs a user. There must be a user `root` with the role
   * `root`.
   */
  async enable(options: CallOptions = {}): Promise<void> {
    return this.#sendChange("authenable", etcdserverpb.AuthEnableRequest, {}, options);
  }

  /** Disables authentication, so that every request is allowed. Users and roles stay. */
  async disable(options: CallOptions = {}): Promise<void> {
    return this.#sendChange("authdisable", etcdserverpb.AuthDisableRequest, {}, options);
  }

  /**
   * Rotates the key that signs auth tokens. All tokens become invalid, and clients with a password log in
   * again.
   */
  async replaceTokenKey(options: CallOptions = {}): Promise<void> {
    return this.#sendChange("replacetokenkey", quorate.api.v1.ReplaceKeyRequest, {}, options);
  }

  /** Returns whether authentication is enabled, and the revision of the RBAC data. */
  async status(options: CallOptions = {}): Promise<AuthStatus> {
    const request = etcdserverpb.AuthStatusRequest.encode({}).finish();
    return this.#send("authstatus", request, options, false, (payload) => {
      const { AuthStatusResponse } = etcdserverpb;
      const { enabled, authRevision } = decodeMessage("AuthStatusResponse", AuthStatusResponse, payload);
      return { enabled, revision: saturatingNumber(authRevision) };
    });
  }

  /** Returns the names of all users. */
  async users(options: CallOptions = {}): Promise<string[]> {
    const request = etcdserverpb.AuthUserListRequest.encode({}).finish();
    return this.#send("userlist", request, options, false, (payload) => [
      ...decodeMessage("AuthUserListResponse", etcdserverpb.AuthUserListResponse, payload).users,
    ]);
  }

  /** Returns the roles of a user. */
  async rolesOf(user: string, options: CallOptions = {}): Promise<string[]> {
    const request = etcdserverpb.AuthUserGetRequest.encode({ name: checkName("user", user) }).finish();
    return this.#send("userget", request, options, false, (payload) => [
      ...decodeMessage("AuthUserGetResponse", etcdserverpb.AuthUserGetResponse, payload).roles,
    ]);
  }

  /**
   * Returns the bcrypt hash of a user's password, so that the user can get the same password in another
   * cluster. Returns `undefined` if the user has no password. Only root may call this.
   */
  async passwordHashOf(user: string, options: CallOptions = {}): Promise<string | undefined> {
    const request = { name: checkName("user", user), withHashedPassword: true };
    this.#requirePrivateTransport();
    const encodedRequest = etcdserverpb.AuthUserGetRequest.encode(request).finish();
    return this.#send("userget", encodedRequest, options, false, (payload) => {
      const { AuthUserGetResponse } = etcdserverpb;
      const { hashedPassword } = decodeMessage("AuthUserGetResponse", AuthUserGetResponse, payload);
      return hashedPassword === "" ? undefined : Buffer.from(hashedPassword, "base64").toString();
    });
  }

  /**
   * Adds a user.
   *
   * @param password At most 72 bytes, or the result of `passwordHashOf`. With `undefined`, the user can only
   *   log in by the name in a client certificate.
   */
  async addUser(
    user: string,
    password: string | { readonly hash: string } | undefined,
    options: CallOptions = {},
  ): Promise<void> {
    const name = checkName("user", user);
    const passwordFields =
      password === undefined ? { options: { noPassword: true } } : toPasswordFields(password);
    if (password !== undefined) this.#requirePrivateTransport();
    return this.#sendChange("useradd", etcdserverpb.AuthUserAddRequest, { name, ...passwordFields }, options);
  }

  async removeUser(user: string, options: CallOptions = {}): Promise<void> {
    const name = checkName("user", user);
    return this.#sendChange("userdelete", etcdserverpb.AuthUserDeleteRequest, { name }, options);
  }

  /** Changes a user's password, and invalidates the user's tokens. */
  async changePassword(user: string, password: string, options: CallOptions = {}): Promise<void> {
    const request = { name: checkName("user", user), password: checkPassword(password) };
    this.#requirePrivateTransport();
    return this.#sendChange(
      "userchangepassword",
      etcdserverpb.AuthUserChangePasswordRequest,
      request,
      options,
    );
  }

  async grantRole(user: string, role: string, options: CallOptions = {}): Promise<void> {
    const request = { user: checkName("user", user), role: checkName("role", role) };
    return this.#sendChange("usergrantrole", etcdserverpb.AuthUserGrantRoleRequest, request, options);
  }

  async revokeRole(user: string, role: string, options: CallOptions = {}): Promise<void> {
    const request = { name: checkName("user", user), role: checkName("role", role) };
    return this.#sendChange("userrevokerole", etcdserverpb.AuthUserRevokeRoleRequest, request, options);
  }

  /** Returns the names of all roles. */
  async roles(options: CallOptions = {}): Promise<string[]> {
    const request = etcdserverpb.AuthRoleListRequest.encode({}).finish();
    return this.#send("rolelist", request, options, false, (payload) => [
      ...decodeMessage("AuthRoleListResponse", etcdserverpb.AuthRoleListResponse, payload).roles,
    ]);
  }

  /** Returns the permissions of a role. */
  async permissionsOf(role: string, options: CallOptions = {}): Promise<KeyPermission[]> {
    const request = etcdserverpb.AuthRoleGetRequest.encode({ role: checkName("role", role) }).finish();
    return this.#send("roleget", request, options, false, (payload) =>
      decodeMessage("AuthRoleGetResponse", etcdserverpb.AuthRoleGetResponse, payload).perm.flatMap(
        (permission) => toKeyPermission(this.#keySpace, permission) ?? [],
      ),
    );
  }

  async addRole(role: string, options: CallOptions = {}): Promise<void> {
    const name = checkName("role", role);
    return this.#sendChange("roleadd", etcdserverpb.AuthRoleAddRequest, { name }, options);
  }

  /** Removes a role, also from all users who have it. */
  async removeRole(role: string, options: CallOptions = {}): Promise<void> {
    const request = { role: checkName("role", role) };
    return this.#sendChange("roledelete", etcdserverpb.AuthRoleDeleteRequest, request, options);
  }

  /**
   * Allows a role to use some keys: `grantPermission("jobs", "readwrite", prefix("jobs/"))`. A string means
   * exactly this key.
   */
  async grantPermission(
    role: string,
    access: KeyAccess,
    range: Bytes | KeyRange,
    options: CallOptions = {},
  ): Promise<void> {
    if (!ACCESS_KINDS.includes(access))
      throw invalidArgument(
        `The access must be one of ${ACCESS_KINDS.join(", ")}, not ${describeValue(access)}`,
      );
    const permission = {
      permType: PERMISSION_TYPES[access],
      ...toWireRange(this.#keySpace.range(toExplicitRange(range, "grant"))),
    };
    const request = { name: checkName("role", role), perm: permission };
    return this.#sendChange(
      "rolegrantpermission",
      etcdserverpb.AuthRoleGrantPermissionRequest,
      request,
      options,
    );
  }

  /**
   * Revokes a role's permission.
   *
   * @param range The same range as when the permission was granted.
   */
  async revokePermission(role: string, range: Bytes | KeyRange, options: CallOptions = {}): Promise<void> {
    const request = {
      role: checkName("role", role),
      ...toWireRange(this.#keySpace.range(toKeyRange(range))),
    };
    return this.#sendChange(
      "rolerevokepermission",
      etcdserverpb.AuthRoleRevokePermissionRequest,
      request,
      options,
    );
  }

  #requirePrivateTransport(): void {
    const privacyError = this.#findPrivacyError();
    if (privacyError !== undefined) throw privacyError;
  }

  #sendChange<Request>(
    method: string,
    requestType: ProtobufEncoder<Request>,
    request: Request,
    options: CallOptions,
  ): Promise<void> {
    return this.#send(method, requestType.encode(request).finish(), options, true, () => undefined);
  }
}

/**
 * Validates the name of a user or role. An empty name is rejected in the client, because the cluster's error
 * for an empty name is the same as for a missing login.
 */
function checkName(nameKind: "user" | "role", name: string): string {
  if (typeof name === "string" && name !== "") return name;
  throw invalidArgument(`The name of a ${nameKind} must be a text of at least one character`);
}

function toPasswordFields(
  password: string | { readonly hash: string },
): Pick<etcdserverpb.AuthUserAddRequest.$Properties, "password" | "hashedPassword"> {
  if (typeof password !== "object" || typeof password?.hash !== "string")
    return { password: checkPassword(password as string) };
  // The cluster would treat an empty hash as the empty password.
  if (password.hash === "") throw invalidArgument("The hash of a password must not be empty");
  return { hashedPassword: Buffer.from(password.hash).toString("base64") };
}

function checkPassword(password: string): string {
  if (typeof password === "string") return password;
  throw invalidArgument(`The password must be a string, not ${describeValue(password)}`);
}

/**
 * Converts a key range to etcd's wire format. In that format, a range end of one zero byte means "no upper
 * bound", and an empty range end means a single key.
 */
function toWireRange({ start, end }: KeyRange): { key: Uint8Array; rangeEnd?: Uint8Array } {
  if (end === undefined) return { key: start };
  return { key: start, rangeEnd: isUnbounded(end) ? UNBOUNDED_RANGE_END : end };
}

function toKeyPermission(
  keySpace: KeySpace,
  { permType, key, rangeEnd }: authpb.Permission.$Properties,
): KeyPermission | undefined {
  const access = ACCESS_KINDS.find((name) => PERMISSION_TYPES[name] === permType) ?? "read";
  const start = Uint8Array.from(key ?? EMPTY_BYTES);
  const isSingleKey = rangeEnd == null || rangeEnd.length === 0;
  const range = keySpace.ownPart(isSingleKey ? { start } : { start, end: Uint8Array.from(rangeEnd) });
  return range && { access, range: withJson(range) };
}
