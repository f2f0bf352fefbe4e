// Docker's health check of a member or gateway: exit code 0 if it is ready, else 1.
const RESPONSE_TIMEOUT_MS = 3000;
const url = process.argv[2] ?? process.env.QUORATE_HEALTH_URL ?? "http://127.0.0.1:2379/readyz";

ask().then(
  ({ isReady, text }) => {
    console.log(text.trim());
    process.exitCode = isReady ? 0 : 1;
  },
  (error) => {
    console.log(`${url}: ${error.cause?.message ?? error.message}`);
    process.exitCode = 1;
  },
);

async function ask() {
  const response = await fetch(url, { signal: AbortSignal.timeout(RESPONSE_TIMEOUT_MS) });
  return { isReady: response.ok, text: await response.text() };
}
