/** Returns the token of an authorization header, with or without "Bearer", as in etcd. */
export function tokenOf(authorization: string | undefined): string | undefined {
  const token = authorization?.replace(/^Bearer /, "");
  return token === "" ? undefined : token;
}
