// The parts of libstdc++ and libc++ that programs read their input with, for the symbolic build.
//
// Their headers declare these templates `extern`, so programs call the precompiled copies in the shared library. Instantiated
// here they are instrumented, and the executable's definitions take precedence, also for the library's own calls. What has no
// source in the headers is written out. Everything is weak, so that a library which is linked statically causes no clash.
#include <cerrno>
#include <climits>
#include <cstdio>
#include <cstdlib>
#include <fstream>
#include <iostream>
#include <limits>
#include <locale>
#include <sstream>
#include <stdexcept>
#include <string>

#define WEAK __attribute__((weak))

namespace dh_model_library {
// Standard input through `getc`, which has a model. It buffers nothing, so it stays in step with stdio.
class StandardInput : public std::streambuf {
  int_type last = EOF;
  int_type underflow() override {
    int_type c = getc(stdin);
    ungetc(c, stdin);
    return c;
  }
  int_type uflow() override { return last = getc(stdin); }
  int_type pbackfail(int_type c) override { return ungetc(c == EOF ? last : c, stdin); }
  std::streamsize xsgetn(char *to, std::streamsize n) override { return fread(to, 1, n, stdin); }
  pos_type seekoff(off_type offset, std::ios::seekdir from, std::ios::openmode) override {
    int whence = from == std::ios::beg ? SEEK_SET : from == std::ios::cur ? SEEK_CUR : SEEK_END;
    return fseeko(stdin, offset, whence) ? -1 : ftello(stdin);
  }
  pos_type seekpos(pos_type at, std::ios::openmode mode) override { return seekoff(at, std::ios::beg, mode); }
};

#ifdef _LIBCPP_VERSION
// Decimal integers by `strtol`. libc++ takes a digit's value from its position in a table, which is concrete.
class Numbers : public std::num_get<char> {
  template <class T> iter_type decimal(iter_type at, iter_type end, std::ios_base &stream, std::ios::iostate &state, T &value) const {
    if ((stream.flags() & std::ios::basefield) != std::ios::dec ||
        !std::use_facet<std::numpunct<char>>(stream.getloc()).grouping().empty())
      return num_get::do_get(at, end, stream, state, value);
    std::string text;
    if (at != end && (*at == '-') | (*at == '+'))
      text += *at, ++at;
    size_t sign = text.size();
    for (; at != end && static_cast<unsigned char>(*at - '0') < 10; ++at)
      text += *at;
    state = at == end ? std::ios::eofbit : std::ios::goodbit;
    if (text.size() > sign && text.size() <= std::numeric_limits<T>::digits10) {
      value = static_cast<T>(strtol(text.c_str(), nullptr, 10));
      return at;
    }
    // Errors and numbers that may be out of range are the library's.
    std::stringbuf copy(text);
    std::ios::iostate own = std::ios::goodbit;
    num_get::do_get(&copy, {}, stream, own, value);
    state |= own & std::ios::failbit;
    return at;
  }
#define DECIMAL(T)                                                                                                     \
  iter_type do_get(iter_type at, iter_type end, std::ios_base &stream, std::ios::iostate &state, T &value) const override { \
    return decimal(at, end, stream, state, value);                                                                     \
  }
  DECIMAL(long)
  DECIMAL(long long)
  DECIMAL(unsigned short)
  DECIMAL(unsigned)
  DECIMAL(unsigned long)
  DECIMAL(unsigned long long)
};
#endif

__attribute__((constructor(102))) static void install() {
  static std::ios_base::Init streams;
#ifdef _LIBCPP_VERSION
  std::locale::global(std::locale(std::locale(), new Numbers));
  std::cin.imbue(std::locale());
#endif
  std::cin.rdbuf(new StandardInput);
}
} // namespace dh_model_library

template class std::basic_streambuf<char>;
template class std::basic_istream<char>;
template class std::basic_stringbuf<char>;
template class std::basic_istringstream<char>;
template class std::basic_ostringstream<char>;
template class std::basic_stringstream<char>;
template class std::basic_filebuf<char>;

#ifdef _LIBCPP_VERSION

_LIBCPP_BEGIN_NAMESPACE_STD
#define INSTANTIATE(...) template __VA_ARGS__;
#ifdef _LIBCPP_ABI_STRING_OPTIMIZED_EXTERNAL_INSTANTIATION
_LIBCPP_STRING_UNSTABLE_EXTERN_TEMPLATE_LIST(INSTANTIATE, char)
#else
_LIBCPP_STRING_V1_EXTERN_TEMPLATE_LIST(INSTANTIATE, char)
#endif
template string operator+ <char, char_traits<char>, allocator<char>>(const char *, const string &);

template <class Result, class Wide>
static Result dh_model_convert(const char *name, Wide (*parse)(const char *, char **, int), const string &text, size_t *used,
                               int base) {
  char *end;
  int before = errno;
  errno = 0;
  Wide value = parse(text.c_str(), &end, base);
  swap(errno, before);
  if (end == text.c_str())
    throw invalid_argument(string(name) + ": no conversion");
  if (before == ERANGE || value != static_cast<Result>(value))
    throw out_of_range(string(name) + ": out of range");
  if (used)
    *used = end - text.c_str();
  return static_cast<Result>(value);
}

#define CONVERSION(Result, name, parse)                                                                                \
  WEAK Result name(const string &text, size_t *used, int base) { return dh_model_convert<Result>(#name, parse, text, used, base); }
CONVERSION(int, stoi, strtol)
CONVERSION(long, stol, strtol)
CONVERSION(unsigned long, stoul, strtoul)
CONVERSION(long long, stoll, strtoll)
CONVERSION(unsigned long long, stoull, strtoull)
_LIBCPP_END_NAMESPACE_STD

#else

namespace dh_model_library {
// Passes characters to `take`: at most `limit`, and none from the first one that `ends` accepts. Returns the next one.
template <class Ends, class Take>
static int scan(std::istream &in, std::streamsize limit, std::streamsize &count, Ends ends, Take take) {
  std::streambuf *from = in.rdbuf();
  int c = from->sgetc();
  for (; count < limit && c != EOF && !ends(c); c = from->snextc(), count++)
    take(static_cast<char>(c));
  return c;
}

static void finish(std::istream &in, int next, bool failed) {
  in.setstate((next == EOF ? std::ios::eofbit : std::ios::goodbit) | (failed ? std::ios::failbit : std::ios::goodbit));
}

// Formatted input of one word.
template <class Take> static void word(std::istream &in, std::streamsize limit, Take take) {
  auto &classes = std::use_facet<std::ctype<char>>(in.getloc());
  auto isSpace = [&](int c) { return classes.is(std::ctype_base::space, static_cast<char>(c)); };
  std::streamsize count = 0;
  int next = scan(in, limit, count, isSpace, take);
  in.width(0);
  finish(in, count < limit ? next : 0, count == 0);
}

// Unformatted input up to a delimiter, which is consumed. Returns the number of characters that were.
template <class Take> static std::streamsize line(std::istream &in, std::streamsize limit, int delimiter, Take take) {
  std::streamsize count = 0;
  int next = scan(in, limit, count, [=](int c) { return c == delimiter; }, take);
  if (next != EOF && next == delimiter)
    in.rdbuf()->sbumpc(), count++;
  finish(in, next, count == 0 || (next != EOF && next != delimiter));
  return count;
}

constexpr std::streamsize Unlimited = std::numeric_limits<std::streamsize>::max();
} // namespace dh_model_library

namespace std {
template class basic_string<char>;
template class num_get<char>;
template string operator+(const char *, const string &);
template string operator+(char, const string &);
template string operator+(const string &, const string &);
template istream &ws(istream &);
template istream &operator>>(istream &, char &);
template istream &getline(istream &, string &);
template ostream &__ostream_insert(ostream &, const char *, streamsize);
template ostream &operator<<(ostream &, const char *);
template ostream &operator<<(ostream &, char);
template ostream &operator<<(ostream &, const string &);
template istream &istream::_M_extract(unsigned short &);
template istream &istream::_M_extract(unsigned &);
template istream &istream::_M_extract(long &);
template istream &istream::_M_extract(unsigned long &);
template istream &istream::_M_extract(long long &);
template istream &istream::_M_extract(unsigned long long &);
template istream &istream::_M_extract(bool &);

template <> WEAK istream &operator>>(istream &in, string &text) {
  if (istream::sentry ready{in}) {
    text.clear();
    dh_model_library::word(in, in.width() > 0 ? in.width() : dh_model_library::Unlimited, [&](char c) { text += c; });
  }
  return in;
}

#if _GLIBCXX_RELEASE >= 11
WEAK void __istream_extract(istream &in, char *to, streamsize size) {
  if (istream::sentry ready{in}) {
    *to = 0;
    dh_model_library::word(in, (in.width() > 0 ? min(in.width(), size) : size) - 1, [&](char c) { *to++ = c, *to = 0; });
  }
}
#endif

template <> WEAK istream &getline(istream &in, string &text, char delimiter) {
  if (istream::sentry ready{in, true}) {
    text.clear();
    dh_model_library::line(in, dh_model_library::Unlimited, char_traits<char>::to_int_type(delimiter), [&](char c) { text += c; });
  }
  return in;
}

template <> WEAK istream &istream::getline(char *to, streamsize size, char delimiter) {
  _M_gcount = 0;
  if (size > 0)
    *to = 0;
  if (sentry ready{*this, true})
    _M_gcount = dh_model_library::line(*this, size - 1, traits_type::to_int_type(delimiter), [&](char c) { *to++ = c, *to = 0; });
  return *this;
}

template <> WEAK istream &istream::ignore(streamsize limit, int_type delimiter) {
  _M_gcount = 0;
  if (sentry ready{*this, true}; ready && limit > 0) {
    int next = dh_model_library::scan(*this, limit, _M_gcount, [=](int c) { return c == delimiter; }, [](char) {});
    if (_M_gcount < limit && next != EOF)
      rdbuf()->sbumpc(), _M_gcount++;
    else if (_M_gcount < limit)
      setstate(eofbit);
  }
  return *this;
}

template <> WEAK istream &istream::ignore(streamsize limit) { return ignore(limit, EOF); }

template <> WEAK streamsize __copy_streambufs_eof(streambuf *from, streambuf *to, bool &ended) {
  streamsize count = 0;
  int c = from->sgetc();
  for (; c != EOF && to->sputc(static_cast<char>(c)) != EOF; c = from->snextc())
    count++;
  ended = c == EOF;
  return count;
}
} // namespace std

#endif
