import type { AuthState, Caller, User } from "@quorate/auth";
import { SecretFiles } from "@quorate/credentials";
import type { Subscription } from "@quorate/transport";
import { JwtTokens, parseJwtSettings, TokenSettingsError, type JwtSettings } from "./jwt-tokens";
import type { IssuedToken, TokenDependencies, TokenProvider } from "./token-provider";

/**
 * The minimum length of a rotated JWT secret, so that a truncated key file can't result in a guessable
 * secret.
 */
const SECRET_BYTES_MIN = 16;

/**
 * JSON Web Tokens whose key files may be rotated. A rotation invalidates the tokens of the old key, because
 * that key may have been stolen.
 */
export class RotatingJwtTokens implements TokenProvider {
  readonly #initialSettings: JwtSettings;
  #currentTokenProvider: JwtTokens;

  /**
   * @param setting The value of `--auth-token`.
   * @throws {TokenSettingsError}
   */
  constructor(
    private readonly setting: string,
    private readonly dependencies: TokenDependencies,
  ) {
    this.#initialSettings = parseJwtSettings(setting);
    this.#currentTokenProvider = new JwtTokens(this.#initialSettings, dependencies);
  }

  issue(state: AuthState, user: Pick<User, "name">): IssuedToken {
    return this.#currentTokenProvider.issue(state, user);
  }

  callerOf(state: AuthState, token: string): Caller | undefined {
    return this.#currentTokenProvider.callerOf(state, token);
  }

  start(): Subscription & Pick<SecretFiles, "check"> {
    const { logger, cluster } = this.dependencies;
    const files = new SecretFiles(
      this.#initialSettings.paths,
      (contents) => this.#applyKeys(contents),
      logger,
      cluster?.clock,
    );
    return { check: () => files.check(), unsubscribe: () => files[Symbol.dispose]() };
  }

  #applyKeys(contents: readonly Buffer[]): void {
    const { paths, verificationKey } = this.#initialSettings;
    const settings = parseJwtSettings(this.setting, (path) => contents[paths.indexOf(path)]!);
    if (settings.verificationKey.length < Math.min(SECRET_BYTES_MIN, verificationKey.length))
      throw new TokenSettingsError(`--auth-token: the new key has less than ${SECRET_BYTES_MIN} bytes`);
    this.#currentTokenProvider = new JwtTokens(settings, this.dependencies);
  }
}
