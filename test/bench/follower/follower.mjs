// Follows configuration with the JavaScript client whose path is the first argument. See main.go.

/** @param {string[]} args */
async function follow([library, endpoint, ...layers]) {
  const { Client } = await import(library);
  await new Client(endpoint).config(layers);
}

await follow(process.argv.slice(2));
