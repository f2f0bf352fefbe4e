/**
 * Returns why an `s3://` URL is not a valid bucket address, or `undefined` if it is valid. Only the text is
 * checked, so neither the AWS SDK nor the machine's settings are needed.
 */
export function s3AddressProblem(url: URL): string | undefined {
  // Many tools display the address, so the address must not hold credentials.
  if (url.username !== "" || url.password !== "")
    return "credentials belong into AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY";
  if (url.host === "") return "it names no bucket";
  const unknownParameter = [...url.searchParams.keys()].find(
    (name) => name !== "endpoint" && name !== "region",
  );
  if (unknownParameter !== undefined) return `it has no parameter "${unknownParameter}"`;
  const endpoint = url.searchParams.get("endpoint");
  return endpoint !== null && parseEndpoint(endpoint) === undefined ? INVALID_ENDPOINT_MESSAGE : undefined;
}

export const INVALID_ENDPOINT_MESSAGE = "its endpoint is no address such as https://host:port";

export function parseEndpoint(address: string): URL | undefined {
  const endpoint = URL.parse(address);
  return endpoint !== null && /^https?:$/.test(endpoint.protocol) ? endpoint : undefined;
}
