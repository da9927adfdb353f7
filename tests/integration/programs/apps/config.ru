# A Rack application that stores the body of each request, and responds with its database user. GET /health reads a table.
require "pg"

database = nil
lock = Mutex.new

run(lambda do |request|
  query = request["PATH_INFO"] == "/health" ? ["SELECT EXISTS (SELECT FROM posts)", []] : ["SELECT post($1)", [request["rack.input"].read]]
  lock.synchronize do
    # Puma may load this file before it forks, and its workers must not share a connection.
    database ||= PG.connect(ENV.fetch("DATABASE_URL"))
    [200, {}, [database.exec_params(*query).getvalue(0, 0)]]
  end
end)
