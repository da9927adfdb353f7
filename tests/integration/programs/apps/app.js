// A request handler that stores the body of each request, and responds with its database user. GET /health reads a table.
const { text } = require("node:stream/consumers");
const { Pool } = require("pg");

const pool = new Pool({ connectionString: process.env.DATABASE_URL, max: 2 });

module.exports = async (request, response) => {
  if (request.url === "/health") {
    await pool.query("SELECT FROM posts LIMIT 1");
    return response.end();
  }
  const { rows } = await pool.query("SELECT post($1)", [await text(request)]);
  response.end(rows[0].post);
};
