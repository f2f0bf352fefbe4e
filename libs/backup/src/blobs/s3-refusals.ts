import { isForbidden, type Failure } from "./s3-bucket";

/** Error codes that also come with 403, but concern every request, not one object. */
const CREDENTIAL_ERROR_CODES = [
  ...["InvalidAccessKeyId", "SignatureDoesNotMatch", "ExpiredToken", "InvalidToken", "TokenRefreshRequired"],
  ...["InvalidSecurity", "RequestTimeTooSkewed", "AccountProblem", "AllAccessDisabled"],
];
/**
 * Matches the error codes of a key management service (KMS). Amazon's codes look like
 * `KMS.DisabledException`, and MinIO's like `kms:KeyNotFound`.
 */
const KMS_ERROR_CODE = /^kms/i;
/**
 * Matches the error codes of a key management service (KMS) that is busy or down. Such errors say nothing
 * about one particular key.
 */
const TRANSIENT_KMS_ERROR_CODE = /throttl|limit|timeout|unavailable|internal/i;

/**
 * True if a GET has failed for a reason that concerns only the requested object: its permissions, its archive
 * storage class or its encryption key.
 *
 * @param error The error of a GET for an object that is known to exist. After a 403, the caller must confirm
 *   the existence by a listing, which also proves that the credentials work.
 */
export function isObjectSpecificError(error: unknown): boolean {
  const { name = "", $response } = ((error as Error).cause ?? {}) as Partial<Failure>;
  if (KMS_ERROR_CODE.test(name))
    return !TRANSIENT_KMS_ERROR_CODE.test(name) && ($response?.statusCode ?? 500) < 500;
  return name === "InvalidObjectState" || (isForbidden(error) && !CREDENTIAL_ERROR_CODES.includes(name));
}
