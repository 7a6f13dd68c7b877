// Writes each line of its input to the report, and prints the SQLSTATE.
const readline = require('node:readline');
const { Pool } = require('pg');

/** @returns {Promise<void>} */
async function main() {
  const db = new Pool();
  for await (const line of readline.createInterface({ input: process.stdin })) {
    const written = db.query('UPDATE reports SET body = $1', [line]);
    console.log(await written.then(() => '00000', (error) => error.code));
  }
  await db.end();
}

main();
