import { described } from "../values/bytes";
import { invalidArgument } from "../errors";

/** A user of the cluster with the password, or a token that `authenticate` has returned or that you have signed yourself. */
export type Credentials = { readonly user: string; readonly password: string } | { readonly token: string };

/** The credentials, or a function that is called at each login, so that they can be replaced while the client runs. */
export type CredentialsSource = Credentials | (() => Credentials | Promise<Credentials>);

/** A token travels in a header, which is one line. */
const TOKEN = /^[ -~]+$/;

/** @throws {QuorateError} INVALID_ARGUMENT. The text never contains the secret. */
export function checkCredentials(given: unknown): asserts given is Credentials {
  const { user, password, token } = (given ?? {}) as Readonly<Record<string, unknown>>;
  const isUser = typeof user === "string" && user !== "" && typeof password === "string";
  const isToken = typeof token === "string" && TOKEN.test(token);
  if (isUser !== isToken) return;
  throw invalidArgument(
    `The option credentials must be { user, password } or { token }, or a function that returns one of them, not ${described(given)}`,
  );
}

/** @throws {QuorateError} INVALID_ARGUMENT */
export function checkCredentialsSource(given: unknown): void {
  if (given !== undefined && typeof given !== "function") checkCredentials(given);
}
