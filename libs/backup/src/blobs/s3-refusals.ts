import { isForbidden, type Failure } from "./s3-bucket";

/** These come with 403 too, but concern every request. */
const OF_CREDENTIALS = [
  ...["InvalidAccessKeyId", "SignatureDoesNotMatch", "ExpiredToken", "InvalidToken", "TokenRefreshRequired"],
  ...["InvalidSecurity", "RequestTimeTooSkewed", "AccountProblem", "AllAccessDisabled"],
];
/** Amazon's codes are like `KMS.DisabledException`, and MinIO's like `kms:KeyNotFound`. */
const OF_KMS = /^kms/i;
/** A key service that is busy or down says nothing about one key. */
const PASSING = /throttl|limit|timeout|unavailable|internal/i;

/**
 * True if a GET has failed for a reason of that object: its permissions, its archive class or its encryption key.
 *
 * @param error Of a GET for an object that exists. After a 403 only a listing shows that, which also proves the credentials.
 */
export function refusesOneObject(error: unknown): boolean {
  const { name = "", $response } = ((error as Error).cause ?? {}) as Partial<Failure>;
  if (OF_KMS.test(name)) return !PASSING.test(name) && ($response?.statusCode ?? 500) < 500;
  return name === "InvalidObjectState" || (isForbidden(error) && !OF_CREDENTIALS.includes(name));
}
