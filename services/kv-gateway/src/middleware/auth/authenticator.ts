import { WatchRights, ROOT, type AccessControl, type AccessErrorCode, type Caller } from "@quorate/auth";
import type { Permission } from "@quorate/protocol";
import { authenticateCaller, type TokenProvider } from "@quorate/tokens";
import type { CallContext, WatchableRanges } from "../../call/api-method";
import { definiteFailure, type RequestFailure } from "../../call/request-failure";
import type { LeaderTracker } from "../../routing/leader-tracker";
import type { AuthView } from "./auth-view";
import { userOfHealthToken } from "./health-token";
import { requiredFreshness, type Freshness, type AuthenticatedCaller } from "./permissions";

/** Authenticates the sender of a request by its token or client certificate. */
export class Authenticator {
  constructor(
    private readonly view: AuthView,
    private readonly tokens: TokenProvider,
    private readonly tracker: Pick<LeaderTracker, "isLeaderMissing">,
    private readonly wallClock: () => number,
  ) {}

  /**
   * Whether the gateway must authenticate the caller. It can skip this for a caller without credentials if
   * authentication seems to be off and the members check the permission anyway.
   */
  isNeeded(permission: Permission, { token, certifiedName }: CallContext): boolean {
    if (token !== undefined || certifiedName !== undefined || requiredFreshness(permission) !== "known")
      return true;
    return this.view.access?.state.isEnabled === true;
  }

  /**
   * True if the caller has a valid health token: a restricted token that a login can get while the cluster
   * has no leader.
   */
  hasHealthToken({ token, observer, trace }: CallContext): boolean {
    const state = this.view.access?.state;
    if (token === undefined || state === undefined) return false;
    const user = userOfHealthToken(state, token, this.wallClock());
    if (user === undefined) return false;
    observer?.identified(user);
    trace?.identified(user);
    return true;
  }

  /** Whether the owner of a valid health token has the role root. */
  isHealthTokenOfRoot({ token = "" }: CallContext): boolean {
    const { state } = this.view.access!;
    return (
      state.users.get(userOfHealthToken(state, token, this.wallClock()) ?? "")?.roles.includes(ROOT) === true
    );
  }

  /**
   * Identifies the caller, using users and roles of the requested freshness. With the freshness "known", it
   * uses the cached state and normally completes synchronously. It still reads from a member if nothing is
   * cached yet, or if the cached state rejects the credentials.
   */
  identify(
    context: CallContext,
    freshness: Freshness,
    done: (result: AuthenticatedCaller | RequestFailure) => void,
  ): void {
    const mustReadFromMember = freshness === "current" || this.view.access === undefined;
    if (mustReadFromMember && context.requireLeader && this.tracker.isLeaderMissing)
      return done(definiteFailure("no-leader"));
    this.view[freshness]((result) => {
      if ("code" in result) return done(result);
      const { access } = result;
      const callerOrErrorCode = access.state.isEnabled ? this.#callerOf(access, context) : undefined;
      if (typeof callerOrErrorCode !== "string") done({ access, caller: callerOrErrorCode });
      // The cached users may be outdated, so check a rejected token again with a linearizable read.
      else if (freshness !== "current") this.identify(context, "current", done);
      else done(definiteFailure(callerOrErrorCode));
    });
  }

  /**
   * Returns the permission checks for the caller's watches. The checks always use the latest known users and
   * roles.
   */
  watchableRanges(context: CallContext): WatchableRanges {
    const { observer } = context;
    const watchPermissions = new WatchRights((access) => {
      const callerOrErrorCode = this.#callerOf(access, context);
      if (typeof callerOrErrorCode !== "string") observer?.identified(callerOrErrorCode.user);
      return callerOrErrorCode;
    });
    return {
      knowsAuthVersion: (version) => this.view.knows(version),
      whenCurrent: (version, done) => this.view.whenCurrent(version, done),
      user: () => this.view.access && watchPermissions.currentUser(this.view.access),
      checkNewWatch: (range) => {
        const refusalCode =
          this.view.access === undefined
            ? "no-leader"
            : watchPermissions.checkNewWatch(this.view.access, [range]);
        observer?.watchChecked(range, refusalCode);
        return refusalCode;
      },
      checkOpenWatch: (range) => {
        const refusalCode =
          this.view.access === undefined
            ? "no-leader"
            : watchPermissions.checkOpenWatch(this.view.access, [range]);
        if (refusalCode !== undefined) observer?.watchChecked(range, refusalCode);
        return refusalCode;
      },
      onChange: (listener) => this.view.onChange(listener),
    };
  }

  #callerOf(access: AccessControl, { token, certifiedName }: CallContext): Caller | AccessErrorCode {
    return authenticateCaller({ access, tokens: this.tokens }, token, certifiedName);
  }
}
