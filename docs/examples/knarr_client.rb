#!/usr/bin/ruby
# A small knarr client that follows docs/reference/zeromq-client.md.
# It sends one request at a time, and only `follow` repeats one that has failed.
#
#     apt install ruby ruby-ffi-rzmq ruby-msgpack

require "ffi-rzmq"
require "json"
require "msgpack"
require "optparse"

class Knarr
  CONTEXT = ZMQ::Context.new
  AS_CONFIGURED = 2**64 - 1 # for acks
  PING_SECONDS = 2
  SILENCE_SECONDS = 30
  SEARCH_SECONDS = 8
  WAIT_MS = 60_000 # for the next change

  class Error < StandardError; end
  class CursorExpired < Error; end

  # Ask the knarr command where the local server listens.
  def self.default_endpoint
    answer = `knarr health --json`
    raise Error, "found no local server" unless $?.success?
    JSON.parse(answer)["endpoint"]
  end

  # Return the socket options for CURVE, from the files of `knarr access keygen`.
  def self.curve_options(server_key, client_key)
    read = ->(file, name) { File.read(file)[/#{name} = "(.{40})"/, 1] }
    { ZMQ::CURVE_SERVERKEY => read.(server_key, "public-key"),
      ZMQ::CURVE_PUBLICKEY => read.("#{client_key}_secret", "public-key"),
      ZMQ::CURVE_SECRETKEY => read.("#{client_key}_secret", "secret-key") }
  end

  # Connect to a single server, or to the leader among the nodes of a cluster.
  def initialize(endpoints, socket_options = {})
    @endpoints, @socket_options, @last_id = endpoints, socket_options, 0
    find_server(deadline: Time.now + SEARCH_SECONDS)
  end

  def close
    @socket.close
  end

  def put(file, uri)
    size = file.size
    credit = @credit_bytes
    chunk = file.read([@chunk_bytes, credit, size].min)
    id = request("WRITE", uri, 0, 0, size, 0, AS_CONFIGURED, 0, 0, body: chunk)
    sent = chunk.bytesize
    loop do
      while sent < [size, credit].min
        chunk = file.read([@chunk_bytes, credit - sent, size - sent].min)
        raise Error, "the file became shorter" unless chunk
        last = sent + chunk.bytesize == size ? 1 : 0
        transmit(["DATA", id, sent, last], chunk)
        sent += chunk.bytesize
      end
      case reply_to(id)
      in [["GO", _, more, *], _] then credit += more
      in [["ANSWER", _, _, _, _, seq, _, hash, *], _] then return { seq:, size:, hash: }
      end
    end
  end

  def get(uri, file)
    offset = version = 0
    loop do
      header, body = reply_to(request("READ", uri, offset, @chunk_bytes, version, 0, 0, 0))
      _, _, _, size, version = header # with this version, the next READ gets the same file or fails
      offset += file.write(body)
      break if offset >= size
    end
  end

  def list(uri)
    after = ""
    loop do
      header, body = reply_to(request("LIST", uri, after, 1000, 1, 0))
      _, _, _, more, after = header
      MessagePack::Unpacker.new.feed_each(body) do |_, entry_uri, is_directory, _mode, size|
        yield entry_uri, is_directory == 1, size
      end
      break if more == 0
    end
  end

  def delete(uri)
    reply_to(request("DELETE", uri, 0, AS_CONFIGURED, 0, 0))
  end

  # Keep `files` equal to the files below `uri`, as the SHA-256 for each name.
  # Yield the cursor whenever they have caught up.
  def follow(uri, files, cursor)
    wait_ms = 0
    loop do
      header, body = reply_to(request("CHANGES", uri, cursor, wait_ms))
      _, _, _, more, cursor = header
      MessagePack::Unpacker.new.feed_each(body) do |_, _, is_directory, _, _, _, name, _, _, hash, _, is_removed|
        files.delete(name) # a directory may have taken the place of a file
        files[name] = hash.to_s.unpack1("H*") unless is_removed == 1 || is_directory == 1
      end
      yield cursor if more == 0
      wait_ms = more == 0 ? WAIT_MS : 0
    rescue CursorExpired => error
      warn error.message
      files.clear
      cursor, wait_ms = "", 0
    rescue Error => error
      warn error.message
      close
      sleep 1
      find_server
    end
  end

  private

  def find_server(deadline: nil)
    @endpoints.cycle do |endpoint|
      break connect(endpoint)
    rescue Error
      close
      raise if deadline && Time.now > deadline
      sleep 0.1
    end
  end

  def connect(endpoint)
    @socket = CONTEXT.socket(ZMQ::DEALER)
    @socket.setsockopt(ZMQ::LINGER, 0)
    @socket.setsockopt(ZMQ::RCVTIMEO, PING_SECONDS * 1000)
    @socket_options.each { |option, value| @socket.setsockopt(option, value) }
    raise Error, "#{endpoint} is not an endpoint" if @socket.connect(endpoint) < 0
    transmit(["GREET", 1, "knarr_client.rb", "", ""])
    header, = receive
    raise Error, "no answer from #{endpoint}: check the address, the permissions and the keys" unless header
    check(header)
    _, _, _, @chunk_bytes, @credit_bytes = header
    reply_to(request("PING")) # a standby fails here, with not_leader
  end

  def request(name, *fields, body: "")
    transmit([name, @last_id += 1, *fields], body)
    @last_id
  end

  def transmit(header, body = "")
    # msgpack would send a binary string as bin, and the server wants str.
    header = header.map { |field| field.is_a?(String) ? field.dup.force_encoding("UTF-8") : field }
    @socket.send_strings(body.empty? ? [header.to_msgpack] : [header.to_msgpack, body])
  end

  # Return the next header and body, or nil after PING_SECONDS of silence.
  def receive
    frames = []
    return if @socket.recv_strings(frames) < 0
    [MessagePack.unpack(frames[0]), frames[1] || ""]
  end

  # Wait for the next reply to a request, for as long as the server answers our PINGs.
  def reply_to(id)
    silence = 0
    while silence < SILENCE_SECONDS
      header, body = receive
      if header
        silence = 0
        check(header)
        return header, body if header[1] == id
      else
        silence += PING_SECONDS
        transmit(["PING", 0])
      end
    end
    raise Error, "the server is silent"
  end

  def check(header)
    name, _, outcome, cause, reason = header
    raise Error, "the server is stopping" if name == "LEAVING"
    return unless name == "ANSWER" && outcome != 0
    raise cause == "cursor_expired" ? CursorExpired : Error, "#{reason} (#{cause})"
  end
end

if $PROGRAM_NAME == __FILE__
  parser = OptionParser.new("usage: knarr_client.rb [OPTIONS] put FILE URI | get URI FILE | ls URI | rm URI | follow URI FILE")
  parser.on("--endpoint LIST", Array, "the server, or all nodes of a cluster with commas between them")
  parser.on("--server-key FILE", "the server's public key, for CURVE")
  parser.on("--client-key FILE", "your public key, with FILE_secret beside it")
  options = {}
  words = parser.parse(ARGV, into: options)
  keys = options.values_at(:"server-key", :"client-key")

  begin
    knarr = Knarr.new(options[:endpoint] || [Knarr.default_endpoint], keys.all? ? Knarr.curve_options(*keys) : {})
    case words
    in ["put", path, uri]
      puts "seq %<seq>d, %<size>d bytes, SHA-256 %<hash>s" % File.open(path, "rb") { |file| knarr.put(file, uri) }
    in ["get", uri, path]
      File.open(path, "wb") { |file| knarr.get(uri, file) }
    in ["ls", uri]
      knarr.list(uri) { |name, is_directory, size| puts "%12d  %s%s" % [size, name, is_directory ? "/" : ""] }
    in ["rm", uri]
      knarr.delete(uri)
    in ["follow", uri, path] # the file keeps the list and its cursor for the next run
      files, saved_cursor = File.exist?(path) ? MessagePack.unpack(File.binread(path)) : [{}, ""]
      knarr.follow(uri, files, saved_cursor) do |cursor|
        File.binwrite("#{path}.new", [files, cursor].to_msgpack)
        File.rename("#{path}.new", path)
        puts "#{files.size} files"
        $stdout.flush
      end
    else
      abort parser.help
    end
  rescue Knarr::Error, SystemCallError => error
    abort error.message
  ensure
    knarr&.close
  end
end
