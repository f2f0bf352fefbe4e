/**
 * The maximum length of a witness store's address. The limit exists because each membership change stores the
 * address several times.
 */
const ADDRESS_CHARACTERS_MAX = 512;

/**
 * Returns why `address` is not a valid address of a witness store, or `undefined` if it is valid. Doesn't
 * contact the store.
 */
export function whyAddressIsInvalid(address: string): string | undefined {
  const url = URL.parse(address);
  const isDirectory = address.startsWith("file:///") && url?.search === "";
  const isBucket = address.startsWith("s3://") && url !== null && url.host !== "";
  if ((!isDirectory && !isBucket) || /[#\p{Cc}]/u.test(address))
    return "a witness is s3://BUCKET/PREFIX or file:///DIRECTORY";
  // The address must not contain credentials, because all members store it, and show it to anyone who may
  // query their health.
  const endpoint = URL.parse(url.searchParams.get("endpoint") ?? "");
  if ([url, endpoint].some((parsed) => parsed !== null && parsed.username + parsed.password !== ""))
    return "the credentials of a witness belong into AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY";
  if ([...url.searchParams.keys()].some((name) => name !== "endpoint" && name !== "region"))
    return "the address of a witness takes only the parameters endpoint and region";
  return address.length > ADDRESS_CHARACTERS_MAX
    ? `the address of a witness has at most ${ADDRESS_CHARACTERS_MAX} characters`
    : undefined;
}

/**
 * Returns the address of an object in a witness store. The address includes the store, because the voters use
 * two stores while the witness is being moved.
 */
export function objectAddress(store: string, name: string): string {
  return `${store}#${name}`;
}

export function splitObjectAddress(address: string): { readonly store: string; readonly name: string } {
  const separatorIndex = address.lastIndexOf("#");
  return { store: address.slice(0, separatorIndex), name: address.slice(separatorIndex + 1) };
}
